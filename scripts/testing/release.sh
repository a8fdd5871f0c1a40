# Sourced by scripts/test: the stages of the release tier. They do not repeat the tests of the CI tier.

needs_release_packages() {
  needs_systemd_nodes
  needs_web_servers
  need cc gcc libc6-dev
  need chromium chromium
  need certutil libnss3-tools
  need fish fish
  need zsh zsh
  need groff groff-base
  need /usr/sbin/fence_ipmilan fence-agents
  need /usr/lib/ocf/resource.d/heartbeat/Dummy resource-agents
  need npm npm
  # The mirror's judge copies the files of these programs.
  need git git
  need javac default-jdk-headless
  need sqlite3 sqlite3
  need /usr/share/java/h2.jar libh2-java
  need /usr/share/java/hsqldb.jar libhsqldb-java
  need /usr/share/java/derby.jar libderby-java
  need /usr/share/doc/liblucene8-java liblucene8-java
  need /usr/share/java/zookeeper.jar libzookeeper-java
}

release_packages() {
  step "find SeaweedFS" find_conda_program weed seaweedfs=4.18
  step "find Azurite" find_npm_program azurite-blob azurite@3.38.0
  build_node_image
  release_test "browser, third-party programs and slow tests" \
    "$(packages_except 'test/(model|sim|sim/longrun|e2e|guests|wine|powershell|cmd/bench|cmd/mutants)')" -p 1
}

release_docs() {
  check "documentation site" ./scripts/docs
  # The two empty options keep the result independent of which other linters are installed.
  check "GitHub Actions workflows" go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12 -shellcheck= -pyflakes=
}

needs_release_race() { needs_ci_race; }

# A package without goroutines of its own can still have a data race through the packages that it calls.
release_race() {
  race_test "the race detector on the packages without goroutines" \
    "$(packages_except "$tested_separately" | grep -vxF "$(concurrent_packages)")" -tags integration -p 2
}

needs_release_simulator() { needs_race_detector; }

release_simulator() {
  go_test "exhaustive search of the model" ./test/model -labctl= -only release -- -tags integration,release
  go_test "simulator, 2000 seeds from $seed" ./test/sim -labctl= -- \
    -tags integration,release -timeout 0 -sim.n=2000 -sim.seed="$seed"
  go_test "simulator, 2000 long runs" ./test/sim/longrun -labctl= -- -timeout 0 -run '^TestLongRuns$' -long.n=2000
  race_test "simulator with the race detector" ./test/sim -run '^TestSeeds$' -sim.n=50
}

needs_release_e2e() {
  needs_systemd_nodes
  needs_web_servers
  needs_packaging
  need chromium chromium
  need firefox-esr firefox-esr
  need rpm rpm
  need gpg gpg
  need gpg-agent gpg-agent
  need ar binutils
  need mkfs.ext4 e2fsprogs
  need ansible-playbook ansible-core
  need ansible-lint ansible-lint
  need qemu-system-x86_64 qemu-system-x86
  need named bind9
  need nsupdate bind9-dnsutils
  need pg_ctlcluster postgresql
  need /usr/share/java/postgresql.jar libpostgresql-jdbc-java
  need /usr/share/java/HikariCP.jar libhikaricp-java
  need mariadb-install-db mariadb-server
  need /usr/share/java/mariadb-java-client.jar libmariadb-java
}

release_e2e() {
  step "find moto" find_conda_program moto_server moto=5.1.22
  step "find the AWS CLI" find_conda_program aws awscli
  step "install Java 8" install_conda_package openjdk=8
  step "install Java 25" install_conda_package openjdk=25
  build_node_image
  check "Debian image for nodes with cloud-init, firewalld and NetworkManager" "$tmp/labctl" base --automation
  check "Debian image for nodes with Docker and Podman" "$tmp/labctl" base --containers
  release_test "remaining end-to-end tests" ./test/e2e -parallel 3 -e2e.setups=5
}

needs_release_guests() {
  needs_systemd_nodes
  needs_packaging
  need mke2fs e2fsprogs
  need cpio cpio
  need qemu-system-x86_64 qemu-system-x86
  need qemu-system-aarch64 qemu-system-arm
}

# The first run builds two disk images in the lab's cache. A guest is emulated and needs a whole processor core.
release_guests() {
  release_test "the package on Debian 11 and Debian 12 in QEMU" ./test/guests
}

needs_release_nemesis() { needs_namespaces; }

release_nemesis() {
  go_test "15 rounds of random faults for each kind of witness, seed $seed" ./test/e2e -only nemesis -- \
    -tags integration,release,nemesis -nemesis.rounds=15 -nemesis.seed="$seed"
}

needs_release_mutants() { needs_ci_race; }

release_mutants() {
  release_test "every mutant applies and compiles" ./test/cmd/mutants
  check "5 mutants, seed $seed" ./scripts/mutants -sample 5 -seed "$seed"
}

needs_release_bench() {
  needs_namespaces
  need git git
  need keepalived keepalived
}

release_bench() {
  release_test "short benchmark" ./test/cmd/bench
}

needs_release_wine() {
  needs_systemd_nodes
  needs_packaging
  need osslsigncode osslsigncode
  need openssl openssl
  need unzip unzip
  need java default-jre-headless
  need x86_64-w64-mingw32-gcc gcc-mingw-w64-x86-64-win32
}

# The first run installs wine, Java and Tomcat into the lab's cache, which takes up to 15 minutes and 3 GB.
release_wine() {
  local packages
  packages=$(GOOS=windows go list -deps ./cmd/... | grep ^hacluster/ | grep -vx hacluster/internal/guard/supervisor)
  step "find PowerShell" find_conda_program pwsh powershell
  release_test "the PowerShell module and scripts" ./test/powershell
  step "start wine" start_wine
  wine_test "unit tests under wine" "$packages" 9>&-
  # The supervisor removes every virtual IP of its machine, including those of other tests, so it runs alone.
  wine_test "the supervisor under wine" ./internal/guard/supervisor 9>&-
  exec 9>&-
  wait
  release_test "a cluster and the installer under wine" ./test/wine -cluster "$tmp/times"
  cat "$tmp/times" || true
}

# start_wine starts a wine machine that runs until file descriptor 9 is closed.
start_wine() {
  mkfifo "$tmp/wine.stdin"
  "$tmp/labctl" windows --dir "$tmp/windows" <"$tmp/wine.stdin" >"$tmp/wine.log" 2>&1 &
  local pid=$!
  exec 9>"$tmp/wine.stdin"
  until [ -s "$tmp/windows/overlay.json" ]; do
    if ! kill -0 $pid 2>/dev/null; then
      cat "$tmp/wine.log"
      return 1
    fi
    sleep 0.2
  done
}

# wine_test NAME PACKAGES runs tests as Windows programs. They may skip what wine does not provide.
wine_test() {
  GOOS=windows GOARCH=amd64 go_test "$1" "$2" -allow-skips -- \
    -tags wine -p 2 -exec "$tmp/windows/run" -overlay "$tmp/windows/overlay.json"
}
