// The calls of the dashboard's server, and the JSON that they take and give. `make fix` writes this file from
// the types in cli/dashboard/src/api.
//
// Each call is `POST /api/NAME` with a JSON body. The header `Driftkv-Secret` carries the fragment of the
// page's address, without the `#`. Points in time count milliseconds since 1970 by the server's clock.

/** The answer of every call that was admitted. Its HTTP status is 200 in both cases. */
export type Outcome<T> = { ok: T } | { problem: Problem };

export interface Calls {
  snapshot: { takes: Nothing; gives: Snapshot };
  place: { takes: Subject; gives: Placement };
  inspect: { takes: Subject; gives: Inspected };
  buckets: { takes: Nothing; gives: BucketSizes };
  request: { takes: Request; gives: Answer };
  preview: { takes: Disturbance; gives: Preview };
  apply: { takes: Disturbance; gives: Applied };
  heal: { takes: Heal; gives: Healed };
  previewLoad: { takes: LoadOrder; gives: LoadPreview };
  startLoad: { takes: LoadOrder; gives: Load };
  stopLoad: { takes: Nothing; gives: Nothing };
}

/** How many nodes had taken part when the answer was decided. */
export interface Achieved {
  /** Nodes that stood in for owners. */
  fallbacks: number;
  /** Owners of the key. */
  primaries: number;
  /** Whether the owners alone were enough. */
  strict: boolean;
}

/** Whether the primaries of a key hold the same. */
export type Agreement = "agree" | "differ" | "unknown";

/** It has one of `read`, `written`, `map` and `redis`. They are what the command prints with `-o json`. */
export interface Answer {
  command: string;
  map: MapRead | null;
  /** The nodes that took part. Empty if the node runs a release that does not name them. */
  nodes: Participant[];
  read: Read | null;
  redis: RedisRead | null;
  tookMs: number;
  written: Written | null;
}

/** Who answered, in a cluster with a leader. */
export interface Answerer {
  /** The answer includes every write that was acknowledged longer ago than this. Null: the age is unknown. */
  ageMs: number | null;
  isLeader: boolean;
  /** Whether this cluster chooses its leaders without a vote. */
  isUnsafe: boolean;
  node: string;
  /** The newest term that it knew. */
  term: number;
}

export interface Applied {
  command: string;
  id: string;
  text: string;
}

export interface Backlog {
  /** About how many keys are pending, without those that a full sync has yet to reach. */
  keys: number;
  /** The age of the oldest pending key. */
  lagMs: number;
  /** The members of the sending region that these figures leave out. */
  nodesUnheard: number;
  /** About how many partitions are in a full sync. */
  partitionsSyncing: number;
}

/** The time in which a fault plan was seen to be active. */
export interface Band {
  fromMs: number;
  id: string;
  /** The kind of its first fault. */
  kind: string;
  text: string;
  /** Null while it lasts. */
  toMs: number | null;
}

export interface Bucket {
  isLastWriteWins: boolean;
  name: string;
  r: number | null;
  w: number | null;
}

/** What one bucket holds. */
export interface BucketSize {
  /** The bytes of all records, with their keys, version vectors and tombstones. */
  bytes: number;
  /** The values, maps and Redis keys. An expired one counts until it is reaped. */
  keys: number;
  /** The name of the bucket. */
  name: string;
}

/** What `driftkv buckets` prints. The figures are those of one copy. */
export interface BucketSizes {
  /** The 100 with the most bytes, the largest first. */
  buckets: BucketSize[];
  caches: CacheFigures[];
  command: string;
  /** All other buckets together. */
  other: Size;
  /** Why the figures are an estimate. Empty: they are none. */
  reasons: string[];
  total: Size;
}

/** A bucket that evicts. Its counts begin with the starts of the nodes. */
export interface CacheFigures {
  /** After how many milliseconds keys now go, once some have. */
  age: number | null;
  evicted: number;
  hits: number;
  misses: number;
  name: string;
  /** Why it may grow beyond its target; usually empty. */
  problem: string;
  /** 0 is no limit. */
  target: Size;
  used: Size;
}

export interface Disk {
  bytesFree: number;
  /** An estimate of its records. */
  bytesStored: number | null;
  bytesTotal: number;
  isFull: boolean;
}

export interface Disturbance {
  /** Only a person may set it. */
  allowQuorumLoss?: boolean;
  fault: Fault;
  /** From 1 to 3,600. */
  seconds: number;
}

/** The name of one write. It is serialised as its text, such as `demo-1:3`. */
export type Dot = string;

export type Duty = "draining" | "leaving";

/** A field, which has a value, or a counter, which has a count. */
export interface Entry {
  count?: number | null;
  /** When it expires, in milliseconds since 1970. Missing: never. */
  expiresAtMs?: number | null;
  /** The name, if it is text. */
  name?: string | null;
  /** The name in base64, if it is not text. */
  nameBase64?: string | null;
  /** The value, if it is text. */
  value?: string | null;
  /** The value in base64, if it is not text. */
  valueBase64?: string | null;
}

export interface Event {
  atMs: number;
  /** It grows by one with each event. */
  id: number;
  level: Level;
  text: string;
}

export interface Facts {
  allowsFaults: boolean;
  /** `default`, and those that the nodes declare. Any other name works too. */
  buckets: Bucket[];
  /** The command line that ends all faults. */
  healCommand: string;
  isClosed: boolean;
  isSloppy: boolean | null;
  /** Null until a node has shown a layout. */
  mode: Mode | null;
  n: number | null;
  name: string;
  /** Null with a leader, and while it is unknown. */
  r: number | null;
  /** What the other regions call this one. Null: it has no such name. */
  region: string | null;
  w: number | null;
  /** Why faults, the load and `inspect` are not available, and how to get them. */
  whyNoFaults: string | null;
}

/** One of the two names in `between` may be `*`, which means all other nodes. */
export type Fault = { kind: "cut"; sides: string[][] } | { between: string[]; kind: "delay"; ms: number } | { between: string[]; kind: "drop"; percent: number } | { kind: "pause"; node: string } | { kind: "crash"; node: string } | { kind: "regionCut"; region: string } | { kind: "regionDelay"; ms: number; region: string };

export interface Heal {
  /** Missing: all plans. */
  id?: string | null;
}

export interface Healed {
  command: string;
}

/** What a record or a hint knows of a key. */
export interface Held {
  /** Of a map or a Redis key: what a read of this state shows. */
  entries: Entry[];
  /** 16 hexadecimal digits. Equal states have equal hashes. */
  hash: string;
  /** Whether a list, or the value of an entry, is longer than shown. */
  isCut: boolean;
  /** Of a Redis key: the type that a read of this state shows, if it finds the key. */
  redisType?: RedisTypeName | null;
  /** The version vector: the newest write of each writer that is known. */
  vector: Dot[];
  /** The writes that no later write has replaced. */
  writes: Write[];
}

/** What a node keeps for a primary that it could not reach. */
export interface Hint {
  /** What it will get. */
  state: Held;
  /** The name of that primary. */
  target: string;
}

export interface Hints {
  bytes: number;
  count: number;
  /** The node that they wait for. Empty: the heirs of a former member. */
  target: string;
}

export interface Inspected {
  command: string;
  /** What `driftkv inspect -o json` prints. */
  inspection: Inspection;
}

/** One key at all nodes that have to do with it. */
export interface Inspection {
  /** Whether the primaries hold the same. */
  agreement: Agreement;
  bucket: string;
  /** Whether this is the map of the key, and not its value. */
  isMap: boolean;
  /** Whether this is the key of the Redis API, which is apart from both. */
  isRedis: boolean;
  /** The key, if it is text. */
  key?: string | null;
  /** The key in base64, if it is not text. */
  keyBase64?: string | null;
  /** The partition that holds it. */
  partition: number;
  /** How many partitions the ring has. */
  partitions: number;
  /** Its position on the ring, in 32 hexadecimal digits. */
  position: string;
  /**
   * The primaries, the nodes to or from which the partition moves, the first N fallbacks, and then any other
   * node that holds something of the key.
   */
  replicas: Replica[];
  /** The names of further nodes that were asked in vain. They may hold hints. */
  unheard: string[];
  /** The writers that the dots name. */
  writers: Writer[];
}

export type Intent = "with-context" | "add-sibling" | "create-only" | "overwrite-all";

/** `busy` means that the cluster is at work on something that needs nobody's help. */
export type Level = "ok" | "busy" | "warning" | "critical";

export interface Load {
  bucket: string;
  command: string;
  errors: number;
  isRunning: boolean;
  lastError: string | null;
  rate: number;
  /** Reads that were answered, and began after a write of their key had been acknowledged. */
  reads: number;
  remainingMs: number;
  /** Those of them that missed such a write. */
  staleReads: number;
  /** Writes that were acknowledged. */
  writes: number;
}

export interface LoadOrder {
  r?: number | null;
  /** Requests a second, from 1 to 200. The default is 50. */
  rate?: number | null;
  /** From 1 to 600. */
  seconds: number;
  w?: number | null;
}

export interface LoadPreview {
  command: string;
}

/** What a map holds. */
export interface MapRead {
  achieved: Achieved;
  bucket: string;
  /** Null in leaderless clusters. */
  by: Answerer | null;
  /** In the order of their names. An update returns only the counters that it added to. */
  entries: Entry[];
  /** The key, if it is text. */
  key?: string | null;
  /** The key in base64, if it is not text. */
  keyBase64?: string | null;
  /** The `pageToken` of the next page, if the `limit` of a read has left out names. */
  nextPageToken?: string | null;
}

export type Mode = "leaderless" | "leader" | "unsafe-leader";

export interface Move {
  /** An index into `nodes`. Null: the source was lost. */
  from: number | null;
  isCopied: boolean;
  partition: number;
  to: number;
}

/** If `isAnswering` is false, the other fields are what the node said last, `ageMs` ago. */
export interface Node {
  /** The age of its last answer. Null: it has never answered. */
  ageMs: number | null;
  /** How old the data of a follower may be. */
  behindMs: number | null;
  boot: number | null;
  disk: Disk | null;
  duty: Duty | null;
  /** Why it does not answer. */
  error: string | null;
  /** The kinds of the active faults of this node itself, such as `pause`. */
  faults: string[];
  /** The hints that it keeps for others. */
  hints: Hints[];
  /** 16 hexadecimal digits. */
  incarnation: string | null;
  isAnswering: boolean;
  isMember: boolean;
  keys: number | null;
  leads: boolean;
  name: string;
  /** Copies of partitions that the layout gives it now. */
  partitions: number;
  /**
   * As in `driftkv status`: `serving`, `fencing`, `empty` and so on, or `no answer`, `opening`, `stuck`, `refused`.
   * It is `asked` while the first answer is awaited.
   */
  state: string;
  /** Null for a release before 0.4.0. */
  store: Store | null;
  term: number | null;
  /** The names of the peers that it does not reach. */
  unreached: string[];
  version: string | null;
  zone: string;
}

export type Nothing = Record<string, never>;

export interface Notice {
  /** Whether an application has failed lately, or soon will. */
  isUrgent: boolean;
  text: string;
}

export type Op = "get" | "put" | "delete" | "mapGet" | "mapPut" | "mapAdd" | "mapRemove" | "mapDelete" | "redisGet";

export interface Participant {
  /** False: it stood in for an owner. */
  isOwner: boolean;
  name: string;
}

/** Where a key lives. It is computed from the layout, so it needs no `allowFaults`. */
export interface Placement {
  /** The nearest first. */
  fallbacks: string[];
  owners: string[];
  partition: number;
  /** From 0 to 1, around the ring. */
  position: number;
}

export interface Plan {
  command: string;
  faults: PlannedFault[];
  id: string;
  remainingMs: number;
  /** All its faults in words. */
  text: string;
}

export interface PlannedFault {
  /** The two ends of the links that any other fault of the network affects. Empty for other faults. */
  ends: string[][];
  /** As in a plan: `partition`, `delay`, `drop`, `pause`, `crash` and so on. */
  kind: string;
  /** The nodes that a fault of nodes affects. */
  nodes: string[];
  /** The sides of a partition, by the names of their nodes. Empty for other faults. */
  sides: string[][];
  text: string;
}

/**
 * Requests and errors count per second, at the nodes that answered. Null means that it was not observed.
 * A second without requests has no percentiles.
 */
export interface Point {
  atMs: number;
  differing: number | null;
  errors: number | null;
  hints: number | null;
  /** The same for what comes from another region. */
  lagInMs?: number | null;
  /** The greatest lag of what goes to another region. It is missing if that was not observed. */
  lagOutMs?: number | null;
  p50Ms: number | null;
  p99Ms: number | null;
  requests: number | null;
}

export interface Preview {
  command: string;
  /** The nodes that it disturbs, together with the active plans. */
  disturbed: string[];
  /** Why it needs `allowQuorumLoss`, whether or not that is given. Null: it does not. */
  quorumLoss: string | null;
  text: string;
}

/** Why a call has failed. */
export interface Problem {
  advice: string | null;
  /**
   * A code of kv.proto such as `QUORUM_NOT_REACHED` or `CONFLICT`, or `NO_ANSWER`, `NO_LAYOUT`, `BUSY`,
   * `FAULTS_NOT_ALLOWED`, `QUORUM_LOSS` (the consent `allowQuorumLoss` is missing) or `REFUSED`.
   * `UNAUTHENTICATED` with the status 403 means that the secret is wrong.
   */
  code: string;
  /** The command line that would have done the same. */
  command: string | null;
  /** Whether a write may be visible despite the error. */
  maybeApplied: boolean;
  text: string;
}

/** What a key holds. */
export interface Read {
  achieved: Achieved;
  bucket: string;
  /** Null in leaderless clusters. */
  by: Answerer | null;
  /** A write with this context replaces exactly these values. */
  context: string;
  /** The key, if it is text. */
  key?: string | null;
  /** The key in base64, if it is not text. */
  keyBase64?: string | null;
  /** The live values. There are several after writes that had not seen each other. */
  siblings: Sibling[];
}

export type ReadMode = "eventual" | "monotonic" | "linearizable";

/** The result of a read of a key of the Redis API. */
export interface RedisRead {
  achieved: Achieved;
  bucket: string;
  /** Null in leaderless clusters. */
  by: Answerer | null;
  /** The key, if it is text. */
  key?: string | null;
  /** The key in base64, if it is not text. */
  keyBase64?: string | null;
  /** Null if the key is missing. */
  redis: RedisValue | null;
}

/** The type of a key, as the command `TYPE` names it. */
export type RedisTypeName = "string" | "hash" | "set" | "list" | "zset";

/** What a key of the Redis API holds. */
export interface RedisValue {
  /**
   * The fields of a hash, or the members of a set, which have only names. The members of a sorted set have their
   * scores as values, and the elements of a list have only values.
   */
  entries?: Entry[] | null;
  /** When the key expires, in milliseconds since 1970. Missing: never. */
  expiresAtMs?: number | null;
  type: RedisTypeName;
  /** Of a string: its value, if that is text. */
  value?: string | null;
  /** Of a string: its value in base64, if that is not text. */
  valueBase64?: string | null;
}

/** Another region, as the members that answer see it. */
export interface Region {
  address: string;
  buckets: SharedBucket[];
  level: Level;
  name: string;
  /** What is wrong with the link, and what to do. It can quote the other region. */
  problem: string | null;
  /** What that region has yet to send here. Null: none of its nodes has reported lately, or no bucket is linked. */
  receiving: Backlog | null;
  /** Null: no member reaches it. */
  roundTripMs: number | null;
  /** What this region has yet to send there. Null: no member says so, or no bucket is linked. */
  sending: Backlog | null;
  state: RegionState;
  /** The members that do not reach it. */
  unreachedBy: string[];
}

/** As in `driftkv region status`. It is `unknown` while no member reports on the region. */
export type RegionState = "unknown" | "refused" | "unreachable" | "linking" | "filling" | "behind" | "current";

/** What one node holds of the key. */
export interface Replica {
  /** Whether this is a primary that lacks writes, or that holds another state than the first one which lacks none. */
  differs: boolean;
  /** What it keeps for primaries that it could not reach. */
  hints: Hint[];
  /** Of a primary: for each writer, the newest write that another node has shown and that it does not know. */
  lacks: Dot[];
  /** The node's name. */
  node: string;
  /** Whether it has shown what it holds. */
  outcome: ReplicaOutcome;
  /** Why it has not, in a sentence. */
  problem: string | null;
  /** Its own copy. `None`: it has none, or has not answered. */
  record: Held | null;
  /** What it has to do with the key. */
  role: Role;
  /** Its zone, which may be empty. */
  zone: string;
}

/** What came of asking a node. */
export type ReplicaOutcome = "answered" | "silent" | "old" | "forbidden" | "refused";

/** One attempt through one node. To resolve siblings, put a value with the context of the get that showed them. */
export interface Request {
  /** For `mapAdd`. The default is 1. */
  amount?: number | null;
  bucket?: string;
  /** For `put` and `delete`. A delete without one deletes all that R replicas show. */
  context?: string | null;
  /** For `put`. */
  intent?: Intent | null;
  key?: string | null;
  keyBase64?: string | null;
  /** For `get`, `mapGet` and `redisGet`. */
  mode?: ReadMode | null;
  /** For `mapPut`, `mapAdd` and `mapRemove`. A lone counter has none. */
  name?: string | null;
  nameBase64?: string | null;
  node: string;
  op: Op;
  r?: number | null;
  /** For `put` and `mapPut`. */
  value?: string | null;
  valueBase64?: string | null;
  w?: number | null;
}

export interface Ring {
  /** The copies that move, or still have to. */
  copiesLeft: number;
  /** The partitions whose owners have held different data for a while. Writes on their way do not count. */
  differing: number[];
  /** The copies that move now. */
  moves: Move[];
  /**
   * The partitions that could not be compared, because an owner is silent or builds its hash tree, or because
   * writes never pause.
   */
  notCompared: number[];
  /** For each partition its owners, the first primary first, as indices into `nodes`. */
  owners: number[][];
  version: number;
}

/** What a node has to do with a key. */
export type Role = "primary" | "joining" | "leaving" | "fallback" | "other";

export interface Sentence {
  advice: string | null;
  command: string | null;
  level: Level;
  text: string;
}

export interface SharedBucket {
  /** False: it is declared, but not exchanged yet. */
  isLinked: boolean;
  name: string;
}

/** One value of a key. */
export interface Sibling {
  /** When it expires, in milliseconds since 1970. Missing: never. */
  expiresAtMs?: number | null;
  /** The id of the write that made it. Listings leave it out. */
  requestId?: string | null;
  /** The value, if it is text. */
  value?: string | null;
  /** The value in base64, if it is not text. */
  valueBase64?: string | null;
}

/** Keys and bytes of one copy. */
export interface Size {
  /** The bytes of all records, with their keys, version vectors and tombstones. */
  bytes: number;
  /** The values, maps and Redis keys. An expired one counts until it is reaped. */
  keys: number;
}

export interface Snapshot {
  bands: Band[];
  cluster: Facts;
  /** The last 200, the oldest first. */
  events: Event[];
  /** One point a second for up to five minutes, the oldest first. Seconds in which nobody watched are missing. */
  history: Point[];
  /** The load that runs, or the last one. */
  load: Load | null;
  /** In the natural order of their names. */
  nodes: Node[];
  /** What applications were refused, and which keys are near a limit. */
  notices: Notice[];
  nowMs: number;
  /** The fault plans that are active. */
  plans: Plan[];
  /** The other regions, in the order of their names. */
  regions: Region[];
  /** Null until a node has shown a layout. */
  ring: Ring | null;
  sentence: Sentence;
}

/** The log of a node. What was compacted, scrubbed and found counts from the start of its process. */
export interface Store {
  /** Old data in the folders `aside-1`, `aside-2` and so on. */
  asideBytes: number;
  /** What compaction has copied to free `compactedSegments`. */
  compactedBytes: number;
  compactedSegments: number;
  /** Damaged records and other damaged places, whether they have healed or not. */
  damageFound: number;
  garbageBytes: number;
  /** The keys that are damaged now. */
  keysDamaged: number;
  /** Those of them that cannot heal. */
  keysLost: number;
  /** When the last pass of scrubbing ended, by the node's clock. Null: none has. */
  lastScrubMs: number | null;
  liveBytes: number;
  scrubbedBytes: number;
}

/** A key. It has `key` if it is text, or else `keyBase64`. */
export interface Subject {
  bucket?: string;
  isMap?: boolean;
  isRedis?: boolean;
  key?: string | null;
  keyBase64?: string | null;
}

/** One write that is still held. */
export interface Write {
  /** The amount of a tally, baseline or doubt. */
  amount?: number | null;
  /** Its name. */
  dot: Dot;
  /** When it expires, in milliseconds since 1970. Missing: never. */
  expiresAtMs?: number | null;
  /** Whether the value is longer than shown. */
  isCut: boolean;
  /** Whether it has expired. */
  isExpired: boolean;
  /** Whether reads leave it out, because a later write wins. */
  isHidden: boolean;
  /**
   * `value` or `tombstone`. In a map: `field`, `tally`, `baseline`, `doubt`, `receipt` or `map`.
   * A Redis key has the kinds of a map, `expiry`, and `fraction` and `removed`, whose values are decimal places.
   */
  kind: string;
  /** The name of the field or counter, if it is text. */
  name?: string | null;
  /** That name in base64, if it is not text. */
  nameBase64?: string | null;
  /** The first 1,024 bytes of a value or field, if they are text. */
  value?: string | null;
  /** Those bytes in base64, if they are not text. */
  valueBase64?: string | null;
  /** The whole length of a value or field. */
  valueBytes?: number | null;
}

/** A node in one epoch. */
export interface Writer {
  /** The start of the node in which the epoch began, from 1 on. */
  boot: number;
  /** What dots call it. */
  name: string;
  /** The name of the node. One that is no member any more is `former-` and the start of its incarnation. */
  node: string;
}

/** The result of a put or a delete. */
export interface Written {
  achieved: Achieved;
  bucket: string;
  /** Null in leaderless clusters. */
  by: Answerer | null;
  /** It covers this write. If it is empty, read the key before the next write. */
  context: string;
  /** The key, if it is text. */
  key?: string | null;
  /** The key in base64, if it is not text. */
  keyBase64?: string | null;
  /** The id of this write. */
  requestId: string;
  /** How many values the key has now, as far as the coordinator knows. */
  siblingCount: number;
  /** Whether an earlier attempt had been applied already. */
  wasApplied: boolean;
}
