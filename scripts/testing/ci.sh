# Sourced by scripts/test: the stages of the CI tier.

# ---- The main tests. They compile the source tree once: their build tags only select test files. A stage that needs
# other compiler flags or another operating system belongs to the rest of the CI tier.

tested_separately='test/(model|arch|sim|sim/longrun|cmd/sim|wine|e2e)'
# These tests repeat the decisions of the main end-to-end tests in many variants. The stage "model" runs them.
scenario_packages='internal/core/scheduler|internal/manage/forecast'
main_e2e_tests='^Test(HotStandbyWithDefaults|ColdStandbyWithDefaults|FourCommandsProtectTomcat|InstrumentsDetectSplitBrain)$'

needs_ci_packages() {
  needs_namespaces
  need dbus-daemon dbus-daemon
  need systemd-analyze systemd
  need mkfs.ext4 e2fsprogs
}

ci_packages() {
  local packages
  packages=$(packages_except "$tested_separately|$scenario_packages|internal/agent")
  check "compile the tests" compile_tests "$packages"
  # Most of these tests wait for the kernel or for timers, so more of them run in parallel than there are processors.
  go_test "unit and kernel tests" "$packages" -- -tags integration -p 3 -parallel 4
  # The agent's integration tests start whole clusters and take several minutes. The stage "race" runs them.
  go_test "unit tests of the agent" ./internal/agent
}

needs_ci_systemd() { needs_systemd_nodes; }

ci_systemd() {
  build_node_image
  go_test "tests inside a systemd node" ./... -only systemd -- -tags integration,systemd -p 3 -exec "$tmp/labctl inside"
}

needs_ci_e2e() { needs_systemd_nodes; }

ci_e2e() {
  build_node_image
  go_test "main end-to-end tests" ./test/e2e -- -tags integration -parallel 3 -run "$main_e2e_tests"
}

# ---- The rest of the CI tier.

ci_lint() {
  check "gofmt" fail_on_output gofmt -l .
  check "go vet for Linux" go vet -tags "$all_tags" ./...
  check "go vet for Windows" env GOOS=windows go vet ./...
  check "go vet for the Windows workflow" env GOOS=windows go vet -tags release ./test/wincluster
  check "go vet for wine" env GOOS=windows go vet -tags wine ./vip
  check "build for Windows" env GOOS=windows go build ./cmd/...
  check "build hactl for macOS" env GOOS=darwin GOARCH=arm64 go build -o /dev/null ./cmd/hactl
  check "build the unit tests without tags" go vet ./...
  # With -matrix, code counts as unused only if neither operating system uses it. Staticcheck compares the two results
  # by absolute file name, so each checkout needs its own cache: results from another directory would match nothing.
  # With the default GOGC, it spends a third of its time on garbage collection.
  local cache
  cache=${XDG_CACHE_HOME:-$HOME/.cache}/staticcheck/$(pwd -P | cksum | cut -d' ' -f1)
  check "staticcheck" env STATICCHECK_CACHE="$cache" GOGC=400 GOMEMLIMIT=2GiB \
    go tool staticcheck -matrix ./... <<<"linux: GOOS=linux -tags=$all_tags
windows: GOOS=windows"
}

# These tests are deterministic and only compute, so they run without the race detector and are never retried.
ci_model() {
  go_test "model and source tree" "./test/model ./test/arch ./test/cmd/sim ./test/wine" -labctl= -- -tags integration
  go_test "scenarios of the scheduler and the forecast" "./${scenario_packages//|/ ./}" -labctl= -- -tags integration
  go_test "simulator, 200 seeds" ./test/sim -labctl= -- -tags integration -sim.n=200
  go_test "simulator, 60 long runs" ./test/sim/longrun -labctl= -- -tags integration -long.n=60
}

needs_ci_race() {
  needs_ci_packages
  needs_race_detector
}

# The release tier runs the race detector on the other packages.
ci_race() {
  local packages integration
  packages=$(packages_except "$tested_separately" | grep -xF "$(concurrent_packages)")
  CGO_ENABLED=1 check "compile the tests with the race detector" compile_tests "$packages" -race
  # With the race detector, the unit tests keep all processors busy. Real agents must not run beside them.
  integration=$(packages_matching '^//go:build integration')
  race_test "unit tests with the race detector" "$(grep -vxF "$integration" <<<"$packages")" -p 2
  race_test "kernel and agent tests with the race detector" "$(grep -xF "$integration" <<<"$packages")" \
    -tags integration -p 2 -parallel 4
}

# concurrent_packages lists the packages whose code or tests start a goroutine, or use a lock or an atomic variable.
concurrent_packages() { packages_matching '^\s*go [[:alnum:]_.]+\(|\.(Go|AfterFunc)\(|"sync(/atomic)?"'; }

needs_ci_scenarios() {
  needs_systemd_nodes
  needs_tomcat
  need /usr/lib/ocf/resource.d/heartbeat/Dummy resource-agents # The manual has commands that describe these agents.
}

ci_scenarios() {
  build_node_image
  go_test "further end-to-end tests" ./test/e2e -- -tags integration -parallel 3 -skip "$main_e2e_tests"
}

needs_ci_demo() {
  needs_namespaces
  needs_tomcat
}

ci_demo() {
  check "demo" demo_without_warnings
}

# The demo is the first thing that a new user sees, so it must not warn about its own cluster.
demo_without_warnings() {
  ./scripts/demo --service tomcat 2>&1 | tee "$tmp/demo" && ! grep -iE 'warning|degraded' "$tmp/demo"
}
