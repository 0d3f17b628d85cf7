# Packages one tree that install.sh has staged. deploy/package/build defines the pkg_* macros.

# The programs are already stripped, and the man pages compressed.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none

Name: %{pkg_name}
Version: %{pkg_version}
Release: %{pkg_release}
Summary: %{pkg_summary}
License: Apache-2.0
%if "%{pkg_name}" != "quorate-cli"
Requires: systemd
Requires(post): systemd coreutils grep
%endif
%if "%{pkg_name}" == "quorate-agent"
Suggests: acl socat
%endif
%if "%{pkg_name}" == "quorate-aggregator"
Recommends: ca-certificates tzdata
Provides: quorate-cli = %{version}-%{release}
Conflicts: quorate-cli
%endif

%description
%(cat "%{pkg_work}/description")

%install
cp -a "%{pkg_work}/root/." "%{buildroot}"

%files -f %{pkg_work}/files

%if "%{pkg_name}" != "quorate-cli"
# A scriptlet's argument is the number of versions that remain installed.
%post
%include %{pkg_work}/hooks.sh
if [ "$1" = 1 ]; then is_first=true; else is_first=false; fi
after_install %{name} /usr "$is_first"

%preun
%include %{pkg_work}/hooks.sh
[ "$1" != 0 ] || before_remove %{name}

%postun
%include %{pkg_work}/hooks.sh
[ "$1" != 0 ] || after_remove %{name}
%endif
