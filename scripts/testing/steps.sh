# Sourced by scripts/test: runs the steps of a stage, and collects their results in the directory $results.

# step NAME COMMAND... records the result and duration of a command. The run continues after a failure.
step() {
  local name=$1 start=$SECONDS result=ok
  shift
  printf '\n== %s\n' "$name"
  "$@" || result=FAILED
  printf '%5d s  %-6s  %s\n' $((SECONDS - start)) $result "$name" >>"$results/steps"
}

# check NAME COMMAND... is a step that counts as one test and prints its output only if it fails.
check() { step "$1" count_as_test "$@"; }

count_as_test() {
  local name=$1
  if with_progress save_output "${@:2}"; then
    echo 1 0 0 0 >>"$results/counts"
    return
  fi
  echo 0 1 0 0 >>"$results/counts"
  cat "$tmp/output"
  { echo "FAIL $name"; tail -n 15 "$tmp/output"; } >>"$results/failures"
  return 1
}

save_output() { "$@" >"$tmp/output" 2>&1; }

# with_progress COMMAND... prints a line every 15 seconds until the command exits, which closes the pipe.
with_progress() {
  local start=$SECONDS
  { "$@" >&2; exit; } | while read -r -t 15 || [ $? -gt 128 ]; do
    echo "  ...   $((SECONDS - start)) s, still running"
  done
}

fail_on_output() {
  local output
  output=$("$@") || return
  printf '%s' "$output"
  [ -z "$output" ]
}

# go_test NAME PACKAGES [TESTRUN-FLAG...] -- [GO-TEST-FLAG...] is a step that runs tests through test/cmd/testrun.
go_test() {
  local name=$1 packages
  # shellcheck disable=SC2086 # $2 is a list.
  packages=$(go list -e $2)
  step "$name" "$tmp/testrun" -report "$results" -labctl "$tmp/labctl" -packages "$packages" "${@:3}"
}

# release_test NAME PACKAGES [GO-TEST-FLAG...] runs the tests that have the build tag "release".
release_test() { go_test "$1" "$2" -only release -- -tags integration,release -timeout 0 "${@:3}"; }

# race_test NAME PACKAGES [GO-TEST-FLAG...] runs tests with the race detector, whose default is to sleep for a second
# at the end of each process.
race_test() { CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 go_test "$1" "$2" -- -race "${@:3}"; }

packages_except() { go list -e ./... | grep -vxE "hacluster/($1)"; }

# packages_matching REGEXP lists the packages in which a line of a Go file matches.
packages_matching() { grep -rlE --include '*.go' "$1" -- * | xargs dirname | sort -u | sed 's,^,hacluster/,'; }

build_node_image() { check "Debian image for systemd nodes" "$tmp/labctl" base --services; }

# compile_tests PACKAGES [BUILD-FLAG...] fills the build cache. Otherwise, `go test` would run the first tests while the
# compiler still occupies all processors.
compile_tests() {
  # shellcheck disable=SC2086 # $1 is a list.
  go list -export -test -tags integration "${@:2}" $1 >/dev/null &&
    CGO_ENABLED=0 go list -export -tags pseudowatchdog ./cmd/had >/dev/null # The tests of cmd/had build this program.
}

# print_summary repeats the failures, because CI systems often keep only the end of a long log.
print_summary() {
  printf '\n== summary\n'
  cat "$results/steps"
  awk '{ total += $1 } END { printf "%5d s  total\n\n", total }' "$results/steps"
  head -n 100 "$results/failures"
  awk '{ passed += $1; failed += $2; skipped += $3; retries += $4 }
    END { printf "%d passed, %d failed, %d skipped, %d retries\n", passed, failed, skipped, retries }' "$results/counts"
}
