#!/bin/sh
# Installs or uninstalls Quorate. `make install`, the tarballs and the package build all use this script.
set -eu
umask 022

usage() {
  cat <<USAGE
Usage: $0 [--uninstall] [quorate] [quorate-agent] [quorate-aggregator]

Without names, installs the programs that are in BIN. Uninstalling keeps configuration and state.

  PREFIX      Where to install [default: /usr/local]. Only /usr and /usr/local set up users and services.
  DESTDIR     Stage the files below this directory, and change nothing else.
  BIN         The directory with the programs [default: that of this script].
  NATIVE_BIN  If BIN is for another architecture: programs that write the manuals here.
  STRIP       The program that removes debug symbols [default: strip, if installed].
USAGE
}

fail() {
  echo "install.sh: $*" >&2
  exit 1
}

here=$(cd "$(dirname "$0")" && pwd)
prefix=${PREFIX:-/usr/local}
prefix=${prefix%/}
destdir=${DESTDIR:-}
bin=${BIN:-$here}
strip=${STRIP:-$(command -v strip || echo true)}
# A tarball has the manual beside this script, and the source tree has it one level up.
manual=$here
[ -d "$manual/docs" ] || manual=$here/..
# shellcheck source=deploy/package/hooks.sh
. "$here/package/hooks.sh"

# systemd finds units only under these prefixes.
is_system_prefix() { [ "$prefix" = /usr ] || [ "$prefix" = /usr/local ]; }
manages_service() { [ "$name" != quorate ] && [ -z "$destdir" ] && is_system_prefix; }

# put FILE PATH: copies a file to a path below the prefix, in the staging directory.
put() { install -D -m 644 "$1" "$stage/$2"; }

# As `put`, for a file that names the program by its path.
put_unit() {
  put "$1" "$2"
  sed -i -e "s|=/usr/bin/|=$prefix/bin/|" -e "s|=/usr/share/|=$prefix/share/|" "$stage/$2"
}

stage_program() {
  install -D -m 755 "$bin/$name" "$stage/bin/$name"
  "$strip" "$stage/bin/$name"
  mkdir "$work/manuals"
  "${NATIVE_BIN:-$bin}/$name" --write-manuals "$work/manuals"
  install -D -m 644 -t "$stage/share/man/man1" "$work/manuals"/*.1
  put "$work/manuals/$name.bash" "share/bash-completion/completions/$name"
  put "$work/manuals/_$name" "share/zsh/site-functions/_$name"
  put "$work/manuals/$name.fish" "share/fish/vendor_completions.d/$name.fish"
  rm -r "$work/manuals"
}

stage_manual() {
  doc=$stage/share/doc/$name
  mkdir -p "$doc"
  cp -R "$manual/README.md" "$manual/CHANGELOG.md" "$manual/LICENSE" "$manual/docs" "$doc/"
  # Screenshots do not compress, and a manual on a server is read in a terminal. Their descriptions stay.
  rm -rf "$doc/docs/images"
  chmod -R u=rwX,go=rX "$doc"
  # The source tree is not installed, so a link into it becomes text that names the file.
  target='\((\.\./)*((agent|aggregator|client|common|deploy|proto|tests)/[^)#]*)[^)]*\)'
  find "$doc" -name '*.md' -exec sed -E -i -e 's,!\[([^]]*)\]\([^)]*\),(Screenshot: \1),g' \
    -e "s,\[\`[^] ]*\`\]$target,\`\2\`,g" \
    -e "s,\[([^]]*)\]$target,\1 (source: \`\3\`),g" {} +
}

stage_service() {
  put_unit "$here/systemd/$name.service" "lib/systemd/system/$name.service"
  put "$here/sysusers/$name.conf" "lib/sysusers.d/$name.conf"
  put "$here/tmpfiles/$name.conf" "lib/tmpfiles.d/$name.conf"
  put_unit "$here/systemd/notify-reload.conf" "share/$name/systemd/notify-reload.conf"
  if [ "$name" = quorate-agent ]; then
    examples="config/agent.toml systemd/lxc.conf systemd/ptrace.conf systemd/read-logs.conf systemd/restart-units.rules"
    for unit in quorate-rollout.service quorate-log-access.service quorate-log-access.timer; do
      put_unit "$here/systemd/$unit" "lib/systemd/system/$unit"
    done
    install -D -m 755 -t "$stage/share/$name/scripts" "$here/scripts"/*
    for unit in quorate-smart.service quorate-smart.timer; do
      put_unit "$here/systemd/$unit" "share/$name/systemd/$unit"
    done
  else
    examples=$(cd "$here" && find config rules grafana -type f ! -name agent.toml)
  fi
  for example in $examples; do put "$here/$example" "share/$name/$example"; done
}

install_config() {
  config=${name#quorate-}.toml
  mkdir -p "$destdir/etc/quorate"
  if [ "$name" = quorate-agent ]; then directories=agent.d; else directories="rules.d dashboards.d"; fi
  for directory in $directories; do mkdir -p "$destdir/etc/quorate/$directory"; done
  [ -e "$destdir/etc/quorate/$config" ] ||
    sed "s|/usr/share/|$prefix/share/|" "$here/etc/$config" > "$destdir/etc/quorate/$config"
}

# Deletes the installed files that are named on standard input.
remove_files() {
  while read -r file; do rm -f "$root/$file"; done
}

install_program() {
  [ -f "$bin/$name" ] || fail "$bin/$name does not exist; run \`make build\`, or set BIN"
  stage=$work/$name
  stage_program
  stage_manual
  [ "$name" = quorate ] || stage_service
  (cd "$stage" && find . -type f | sort) > "$work/files"

  # New files go in before obsolete ones go out, so that a failure leaves a program that runs.
  while read -r file; do
    install -D -m "$(stat -c %a "$stage/$file")" "$stage/$file" "$root/$file"
  done < "$work/files"
  is_first=true
  if [ -f "$manifest" ]; then
    is_first=false
    grep -vxFf "$work/files" "$manifest" | remove_files
  fi
  install -D -m 644 "$work/files" "$manifest"
  echo "Installed $root/bin/$name"

  if [ "$name" != quorate ] && { [ -n "$destdir" ] || is_system_prefix; }; then install_config; fi
  if manages_service; then after_install "$name" "$prefix" "$is_first"; fi
}

uninstall_program() {
  if manages_service; then before_remove "$name"; fi
  remove_files < "$manifest"
  rm "$manifest"
  for directory in "$root/share/$name" "$root/share/doc/$name" "$root/lib/quorate"; do
    [ ! -d "$directory" ] || find "$directory" -type d -empty -delete
  done
  echo "Removed $root/bin/$name"
  if manages_service; then after_remove "$name"; fi
}

root=$destdir$prefix
action=install
names=
for argument in "$@"; do
  case $argument in
    --uninstall) action=uninstall ;;
    quorate | quorate-agent | quorate-aggregator) names="$names $argument" ;;
    -h | --help) usage; exit ;;
    *) echo "install.sh: \`$argument\` is not an option or a program's name" >&2; usage >&2; exit 2 ;;
  esac
done
case $prefix in /*) ;; *) fail "PREFIX must be an absolute path below /, not \`${PREFIX:-}\`" ;; esac
if [ -z "$destdir" ] && is_system_prefix && [ "$(id -u)" != 0 ]; then
  fail "only root can change $prefix; use sudo, or set PREFIX=\$HOME/.local"
fi
if [ -z "$names" ]; then
  for name in quorate quorate-aggregator quorate-agent; do
    [ ! -f "$bin/$name" ] || names="$names $name"
  done
  [ -n "$names" ] || fail "there is no Quorate program in $bin; run \`make build\`, or set BIN"
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for name in $names; do
  manifest=$root/lib/quorate/$name.files
  if [ "$action" = install ]; then
    install_program
  elif [ -f "$manifest" ]; then
    uninstall_program
  else
    echo "$name was not installed in $root by this script"
  fi
done
