# shellcheck shell=bash
# What `up` and `down` share: the folder .kind, its lock, and whose cluster it is.
#
# A cluster is ours if .kind/control-plane has the ID of its control plane's container. The name alone
# proves nothing, because anyone can delete our cluster and make another one of that name.

name=driftkv
state=$PWD/.kind
# kind writes to the kubeconfig when it creates or deletes a cluster. It must not be the person's own.
export KUBECONFIG=$state/kubeconfig
export KIND_EXPERIMENTAL_PROVIDER=docker

fail() {
  printf '%s\n' "$@" >&2
  exit 1
}

# need PROGRAM...: fails unless all of them are installed and Docker runs.
need() {
  local program address missing=''
  for program in "$@"; do
    case $program in
      docker) address=https://docs.docker.com/get-started/get-docker/ ;;
      kind) address=https://kind.sigs.k8s.io/docs/user/quick-start/#installation ;;
      kubectl) address=https://kubernetes.io/docs/tasks/tools/ ;;
      helm) address=https://helm.sh/docs/intro/install/ ;;
    esac
    command -v "$program" >/dev/null || missing="$missing$program is missing. Get it from $address"$'\n'
  done
  [ -z "$missing" ] || fail "${missing}With Homebrew, \`brew install kind kubectl helm\` installs all but Docker."
  docker info >/dev/null || fail 'Docker does not answer. Start it, and check that you may use it.'
}

# Lets only one `up` or `down` run at a time. The lock is a link to the pid of its owner.
lock() {
  mkdir -p "$state"
  local owner
  if owner=$(readlink "$state/lock"); then
    ! kill -0 "$owner" 2>/dev/null || fail "Process $owner works on this cluster. If it does not, delete $state/lock."
    rm -f "$state/lock"
  fi
  ln -s $$ "$state/lock"
  trap unlock EXIT
  exit_on_signals
}

# With these traps, the script ends only after the program that it waits for.
exit_on_signals() {
  trap 'exit 129' HUP
  trap 'exit 130' INT
  trap 'exit 143' TERM
}

unlock() {
  rm -f "$state/lock"
  rmdir "$state" 2>/dev/null || true
}

control_plane_id() {
  docker container inspect --format '{{.Id}}' "$name-control-plane"
}

# Returns whether our cluster exists. It ends the script if another one has its name.
has_cluster() {
  local clusters id
  clusters=$(kind get clusters 2>/dev/null) || fail 'kind cannot list its clusters.'
  grep -qxF "$name" <<<"$clusters" || return 1
  id=$(control_plane_id) && [ -f "$state/control-plane" ] && [ "$id" = "$(cat "$state/control-plane")" ] && return 0
  fail "There is a kind cluster named $name that \`make kind\` did not finish making from this clone, so it stays as it is." \
    "If you no longer need it, run \`kind delete cluster --name $name\`."
}
