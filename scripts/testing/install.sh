# Sourced by scripts/test: installs the programs that the stages use.

. scripts/needs

# ---- Debian packages that several stages need.

needs_race_detector() { need cc gcc libc6-dev; }

needs_namespaces() {
  need ip iproute2
  need nft nftables
  need ps procps
  need nsenter util-linux
  need arping iputils-arping
  need curl curl
}

needs_systemd_nodes() {
  needs_namespaces
  need debootstrap debootstrap
}

# Tomcat's program files, without its service. The tests compile their web applications with these.
needs_tomcat() {
  need java default-jre-headless
  need /usr/share/tomcat10/bin/bootstrap.jar tomcat10-common
  need /usr/share/java/eclipse-jdt-core.jar libeclipse-jdt-core-java
}

needs_web_servers() {
  needs_tomcat
  need apache2 apache2-bin
  need /usr/lib/apache2/modules/mod_jk.so libapache2-mod-jk
  need haproxy haproxy
  need prometheus prometheus
}

needs_packaging() {
  need git git
  need zstd zstd
  need zip zip
  need wixl wixl
  need msiinfo msitools
}

# install_packages STAGE... installs the Debian packages that these stages of the current tier need.
install_packages() {
  local stage package
  for stage in "$@"; do
    if declare -F "needs_${tier}_$stage" >/dev/null; then "needs_${tier}_$stage"; fi
  done
  install_missing
  # These packages enable a service, but the tests only need their programs.
  for package in prometheus haproxy postgresql resource-agents; do
    if [[ " ${missing[*]} " == *" $package "* ]]; then
      systemctl disable -q --now "${package/resource-agents/logd}" 2>/dev/null || true
    fi
  done
  if [[ " ${missing[*]} " == *" bind9 "* ]]; then systemctl disable -q --now named 2>/dev/null || true; fi
}

# ---- Programs that Debian lacks.

# find_conda_program PROGRAM PACKAGE[=VERSION] puts a program that Debian lacks into the path. If the program is
# missing, its conda-forge package is installed into the lab's cache.
find_conda_program() { find_cached_program "$1" install_conda_package "$2"; }

# find_npm_program PROGRAM PACKAGE@VERSION is like find_conda_program for an npm package.
find_npm_program() { find_cached_program "$1" install_npm_package "$2"; }

# find_cached_program PROGRAM INSTALLER PACKAGE runs the installer, unless PROGRAM is in the path.
find_cached_program() {
  if command -v "$1"; then return; fi
  "$2" "$3" || return
  PATH=$PATH:$(cache_prefix "$3")/bin
  command -v "$1"
}

cache_prefix() { echo "${HAD_LAB_CACHE:-/var/cache/had-lab}/${1/[=@]/-}"; }

install_conda_package() {
  install_once "$1" micromamba create -y -q -p "$(cache_prefix "$1")" --override-channels -c conda-forge "$1"
}

install_npm_package() {
  install_once "$1" npm install --global --prefix "$(cache_prefix "$1")" --ignore-scripts --no-audit --no-fund --loglevel=error "$1"
}

# install_once PACKAGE COMMAND... runs a command that installs a package into the lab's cache, unless it is there.
install_once() {
  local package=$1 prefix
  prefix=$(cache_prefix "$1")
  shift
  if [ -e "$prefix/installed" ]; then return; fi
  if ! command -v "$1" >/dev/null; then
    echo "test: \"$package\" is missing. Install $1, with which this script installs that package." |
      tee -a "$results/failures" >&2
    return 1
  fi
  rm -rf "$prefix" # An earlier installation may have been interrupted.
  "$@" && touch "$prefix/installed"
}
