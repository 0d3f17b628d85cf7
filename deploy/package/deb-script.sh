# shellcheck shell=sh
# Follows hooks.sh in the preinst, postinst, prerm and postrm of both service packages.

name=$DPKG_MAINTSCRIPT_PACKAGE
config=/etc/quorate/${name#quorate-}.toml
# postinst cannot tell an upgrade from an installation after `apt remove`, but preinst can.
first_install=/run/$name.first-install

restore_config() {
  [ ! -e "$config.before-package" ] || mv -f "$config.before-package" "$config"
}

case $DPKG_MAINTSCRIPT_NAME:$1 in
  preinst:install)
    touch "$first_install"
    # dpkg would prompt about a config file that no package owns, which fails an unattended installation.
    if [ -z "${2:-}" ] && [ -e "$config" ] && [ ! -e "$config.before-package" ]; then
      mv "$config" "$config.before-package"
    fi
    ;;
  postinst:configure)
    restore_config
    is_first=false
    if [ -z "${2:-}" ] || [ -e "$first_install" ]; then is_first=true; fi
    after_install "$name" /usr "$is_first"
    rm -f "$first_install"
    ;;
  prerm:remove) before_remove "$name" ;;
  postrm:abort-install) restore_config ;;
  postrm:remove)
    restore_config
    after_remove "$name"
    ;;
esac
