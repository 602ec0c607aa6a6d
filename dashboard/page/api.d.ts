// The calls of the dashboard's server, and the JSON that they take and give.
//
// Each call is `POST /api/NAME` with a JSON body. The header `Driftkv-Secret` carries the fragment of the
// page's address, without the `#`. Times that end in `AtMs` count milliseconds since 1970 by the server's clock.

/** The answer of every call that was admitted. Its HTTP status is 200 in both cases. */
export type Outcome<T> = { ok: T } | { problem: Problem };

export interface Calls {
  snapshot: { takes: Nothing; gives: Snapshot };
  place: { takes: Subject; gives: Placement };
  inspect: { takes: Subject; gives: Inspected };
  request: { takes: Request; gives: Answer };
  preview: { takes: Disturbance; gives: Preview };
  apply: { takes: Disturbance; gives: Applied };
  heal: { takes: Heal; gives: Healed };
  previewLoad: { takes: LoadOrder; gives: LoadPreview };
  startLoad: { takes: LoadOrder; gives: Load };
  stopLoad: { takes: Nothing; gives: Nothing };
}

export interface Nothing {}

export interface Problem {
  /**
   * A code of kv.proto such as `QUORUM_NOT_REACHED` or `CONFLICT`, or `NO_ANSWER`, `NO_LAYOUT`, `BUSY`,
   * `FAULTS_NOT_ALLOWED`, `QUORUM_LOSS` (the consent `allowQuorumLoss` is missing) or `REFUSED`.
   */
  code: string;
  text: string;
  advice: string | null;
  /** The command line that would have done the same. */
  command: string | null;
  /** Whether a write may be visible despite the error. */
  maybeApplied: boolean;
}

export interface Snapshot {
  nowMs: number;
  cluster: Facts;
  sentence: Sentence;
  /** In the natural order of their names. */
  nodes: Node[];
  /** Null until a node has shown a layout. */
  ring: Ring | null;
  /** The fault plans that are active. */
  plans: Plan[];
  /** The load that runs, or the last one. */
  load: Load | null;
  /** One point a second for up to five minutes, the oldest first. Seconds in which nobody watched are missing. */
  history: Point[];
  bands: Band[];
  /** The last 200, the oldest first. */
  events: Event[];
}

export interface Facts {
  name: string;
  /** Null until a node has shown a layout. */
  mode: Mode | null;
  n: number | null;
  /** Null with a leader, and while it is unknown. */
  r: number | null;
  w: number | null;
  isSloppy: boolean | null;
  isClosed: boolean;
  /** `default`, and those that the nodes declare. Any other name works too. */
  buckets: Bucket[];
  allowsFaults: boolean;
  /** Why faults, the load and `inspect` are not available, and how to get them. */
  whyNoFaults: string | null;
  /** The command line that ends all faults. */
  healCommand: string;
}

export type Mode = "leaderless" | "leader" | "unsafe-leader";

export interface Bucket {
  name: string;
  isLastWriteWins: boolean;
  r: number | null;
  w: number | null;
}

/** `busy` means that the cluster is at work on something that needs nobody's help. */
export type Level = "ok" | "busy" | "warning" | "critical";

export interface Sentence {
  level: Level;
  text: string;
  advice: string | null;
  command: string | null;
}

/** If `isAnswering` is false, the other fields are what the node said last, `ageMs` ago. */
export interface Node {
  name: string;
  zone: string;
  /** 16 hexadecimal digits. */
  incarnation: string | null;
  isMember: boolean;
  /** As in `driftkv status`: `serving`, `fencing`, `empty` and so on, or `no answer`, `opening`, `stuck`, `refused`. */
  state: string;
  isAnswering: boolean;
  /** The age of its last answer. Null: it has never answered. */
  ageMs: number | null;
  /** Why it does not answer. */
  error: string | null;
  version: string | null;
  boot: number | null;
  keys: number | null;
  disk: Disk | null;
  /** Copies of partitions that the layout gives it now. */
  partitions: number;
  duty: Duty | null;
  leads: boolean;
  term: number | null;
  /** How old the data of a follower may be. */
  behindMs: number | null;
  /** The names of the peers that it does not reach. */
  unreached: string[];
  /** The hints that it keeps for others. */
  hints: Hints[];
  /** The kinds of the active faults of this node itself, such as `pause`. */
  faults: string[];
}

export type Duty = "draining" | "leaving";

export interface Disk {
  /** An estimate of its records. */
  bytesStored: number | null;
  bytesTotal: number;
  bytesFree: number;
  isFull: boolean;
}

export interface Hints {
  /** The node that they wait for. Empty: the heirs of a former member. */
  target: string;
  count: number;
  bytes: number;
}

export interface Ring {
  version: number;
  /** For each partition its owners, the first primary first, as indices into `nodes`. */
  owners: number[][];
  /** The partitions whose owners have held different data for a while. Writes on their way do not count. */
  differing: number[];
  /** The partitions that could not be compared, because an owner is silent or builds its hash tree. */
  notCompared: number[];
  /** The copies that move now. */
  moves: Move[];
  /** The copies that move, or still have to. */
  copiesLeft: number;
}

export interface Move {
  partition: number;
  /** An index into `nodes`. Null: the source was lost. */
  from: number | null;
  to: number;
  isCopied: boolean;
}

export interface Plan {
  id: string;
  /** All its faults in words. */
  text: string;
  remainingMs: number;
  faults: PlannedFault[];
  command: string;
}

export interface PlannedFault {
  /** As in a plan: `partition`, `delay`, `drop`, `pause`, `crash` and so on. */
  kind: string;
  text: string;
  /** The sides of a partition, by the names of their nodes. Empty for other faults. */
  sides: string[][];
  /** The two ends of the links that any other fault of the network affects. Empty for other faults. */
  ends: string[][];
  /** The nodes that a fault of nodes affects. */
  nodes: string[];
}

/** Null means that it was not observed. A second without requests has no percentiles. */
export interface Point {
  atMs: number;
  requests: number | null;
  errors: number | null;
  p50Ms: number | null;
  p99Ms: number | null;
  hints: number | null;
  differing: number | null;
}

export interface Band {
  id: string;
  /** The kind of its first fault. */
  kind: string;
  text: string;
  fromMs: number;
  /** Null while it lasts. */
  toMs: number | null;
}

export interface Event {
  /** It grows by one with each event. */
  id: number;
  atMs: number;
  level: Level;
  text: string;
}

/** A key. It has `key` if it is text, or else `keyBase64`. */
export interface Subject {
  bucket?: string;
  key?: string | null;
  keyBase64?: string | null;
  isMap?: boolean;
}

/** Where a key lives. It is computed from the layout, so it needs no `allowFaults`. */
export interface Placement {
  /** From 0 to 1, around the ring. */
  position: number;
  partition: number;
  owners: string[];
  /** The nearest first. */
  fallbacks: string[];
}

export interface Inspected {
  command: string;
  /** What `driftkv inspect -o json` prints. */
  inspection: Inspection;
}

/** One attempt through one node. To resolve siblings, put a value with the context of the get that showed them. */
export interface Request {
  op: Op;
  node: string;
  bucket?: string;
  key?: string | null;
  keyBase64?: string | null;
  /** For `put` and `mapPut`. */
  value?: string | null;
  valueBase64?: string | null;
  /** For `mapPut`, `mapAdd` and `mapRemove`. A lone counter has none. */
  name?: string | null;
  nameBase64?: string | null;
  /** For `mapAdd`. The default is 1. */
  amount?: number | null;
  /** For `put` and `delete`. A delete without one deletes all that R replicas show. */
  context?: string | null;
  /** For `put`. */
  intent?: Intent | null;
  /** For `get` and `mapGet`. */
  mode?: ReadMode | null;
  r?: number | null;
  w?: number | null;
}

export type Op = "get" | "put" | "delete" | "mapGet" | "mapPut" | "mapAdd" | "mapRemove" | "mapDelete";
export type Intent = "with-context" | "add-sibling" | "create-only" | "overwrite-all";
export type ReadMode = "eventual" | "monotonic" | "linearizable";

/** It has one of `read`, `written` and `map`. They are what the command prints with `-o json`. */
export interface Answer {
  command: string;
  tookMs: number;
  /** The nodes that took part. Empty if the node runs a release that does not name them. */
  nodes: Participant[];
  read: Read | null;
  written: Written | null;
  map: MapRead | null;
}

export interface Participant {
  name: string;
  /** False: it stood in for an owner. */
  isOwner: boolean;
}

export interface Read {
  bucket: string;
  key?: string | null;
  keyBase64?: string | null;
  siblings: Sibling[];
  context: string;
  achieved: Achieved;
  by: Answerer | null;
}

export interface Sibling {
  value?: string | null;
  valueBase64?: string | null;
  requestId?: string | null;
  expiresAtMs?: number | null;
}

export interface Written {
  bucket: string;
  key?: string | null;
  keyBase64?: string | null;
  /** If it is empty, read the key before the next write. */
  context: string;
  siblingCount: number;
  achieved: Achieved;
  by: Answerer | null;
  wasApplied: boolean;
  requestId: string;
}

export interface MapRead {
  bucket: string;
  key?: string | null;
  keyBase64?: string | null;
  /** An update returns only the counters that it added to. */
  entries: Entry[];
  achieved: Achieved;
  by: Answerer | null;
}

export interface Entry {
  name?: string | null;
  nameBase64?: string | null;
  value?: string | null;
  valueBase64?: string | null;
  count?: number | null;
  expiresAtMs?: number | null;
}

export interface Achieved {
  primaries: number;
  fallbacks: number;
  strict: boolean;
}

export interface Answerer {
  node: string;
  term: number;
  isLeader: boolean;
  isUnsafe: boolean;
  ageMs: number | null;
}

export interface Disturbance {
  fault: Fault;
  /** From 1 to 3,600. */
  seconds: number;
  /** Only a person may set it. */
  allowQuorumLoss?: boolean;
}

/** One name in `between` may be `*`, which means all other nodes. */
export type Fault =
  | { kind: "cut"; sides: string[][] }
  | { kind: "delay"; between: string[]; ms: number }
  | { kind: "drop"; between: string[]; percent: number }
  | { kind: "pause"; node: string }
  | { kind: "crash"; node: string };

export interface Preview {
  text: string;
  command: string;
  /** The nodes that it disturbs, together with the active plans. */
  disturbed: string[];
  /** Why it needs `allowQuorumLoss`, whether or not that is given. Null: it does not. */
  quorumLoss: string | null;
}

export interface Applied {
  id: string;
  text: string;
  command: string;
}

export interface Heal {
  /** Missing: all plans. */
  id?: string | null;
}

export interface Healed {
  command: string;
}

export interface LoadOrder {
  /** From 1 to 600. */
  seconds: number;
  /** Requests a second, from 1 to 200. The default is 50. */
  rate?: number | null;
  r?: number | null;
  w?: number | null;
}

export interface LoadPreview {
  command: string;
}

export interface Load {
  isRunning: boolean;
  remainingMs: number;
  rate: number;
  bucket: string;
  /** Writes that were acknowledged. */
  writes: number;
  /** Reads that were answered, and began after a write of their key had been acknowledged. */
  reads: number;
  /** Those of them that missed such a write. */
  staleReads: number;
  errors: number;
  lastError: string | null;
  command: string;
}

/** The type of `driftkv_admin::inspect`. */
export type Inspection = unknown;
