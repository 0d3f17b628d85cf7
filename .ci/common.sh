# shellcheck shell=bash
# Shared by the scripts in .ci, which source it from the top of the repository.

# shellcheck disable=SC2034
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
# Servers that run as other users must read what these scripts write.
umask 022
# Bash would go on to the next stage after a child that handles the signal.
trap 'exit 130' INT
trap 'exit 143' TERM HUP

fail() {
  echo "error: $*" >&2
  exit 1
}

# Usage: stage NAME COMMAND...
# Runs a command, and prints its result and time.
stage() {
  local name=$1 begin=$SECONDS status=0
  shift
  echo "── $name"
  "$@" || status=$?
  echo "── $name: $([ "$status" = 0 ] && echo "done" || echo "FAILED ($status)") in $((SECONDS - begin)) s"
  return "$status"
}

# Usage: unpack_packages DIRECTORY [APT_FLAG...] PACKAGE...
# Extracts Debian packages, and their dependencies that are not installed. apt keeps its state in the directory.
unpack_packages() {
  local directory=$1 package apt=(apt-get -qq -o "Dir::State::lists=$1/lists" -o "Dir::Cache=$1/cache"
    -o "Dir::State::extended_states=$1/states" -o "Dir::Log=$1" -o Debug::NoLocking=1)
  shift
  while [[ $1 = -* ]]; do
    apt+=("$1")
    shift
  done
  mkdir -p "$directory"/{lists,cache/archives}/partial
  # An unrelated source may be broken. The download fails if a needed one is.
  "${apt[@]}" update || true
  "${apt[@]}" install --download-only --reinstall --no-install-recommends "$@"
  for package in "$directory"/cache/archives/*.deb; do dpkg-deb --extract "$package" "$directory"; done
  rm -r "$directory"/{lists,cache}
}
