//go:build integration

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// sandboxScript runs a command in new namespaces, where it can neither change the host nor reach a network.
// The first argument is an IP address to assign. The script exits with 99 if the setup fails.
const sandboxScript = `mount --make-rprivate / && for d in /etc /var/lib /run; do mount -t tmpfs none $d || exit 99; done
ip link set lo up && ip address add "$1/32" dev lo || exit 99; shift; exec "$@"`

var (
	inlineCommand = regexp.MustCompile("`((?:hactl|had) [^`]+)`")
	// A table row with a node and a command.
	tableCommand     = regexp.MustCompile("^\\| [^|`]*\\| `((?:hactl|had) [^`]+)` \\|$")
	codeBlockCommand = regexp.MustCompile(`^\s*(?:\$ )?((?:hactl|had) .*)$`)
	commandSuffix    = regexp.MustCompile(`\s+[#|>] .*$`) // A comment, pipe or redirection.
)

// extractCommands returns the had and hactl commands in a Markdown text. Typed commands are complete and come
// from code blocks and tables. Mentioned commands come from sentences.
func extractCommands(text string) (typed, mentioned []string) {
	text = strings.ReplaceAll(text, "\\\n", " ")
	fenced := false
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if strings.HasPrefix(line, "```") {
			fenced = !fenced
			continue
		}
		if fenced || strings.HasPrefix(line, "    ") {
			if m := codeBlockCommand.FindStringSubmatch(line); m != nil && !strings.Contains(line, "[") {
				typed = append(typed, commandSuffix.ReplaceAllString(m[1], ""))
			}
			continue
		}
		if m := tableCommand.FindStringSubmatch(line); m != nil {
			typed = append(typed, m[1])
			continue
		}
		for _, m := range inlineCommand.FindAllStringSubmatch(line, -1) {
			if !strings.Contains(m[1], "[") {
				mentioned = append(mentioned, m[1])
			}
		}
	}
	return typed, mentioned
}

// This test runs the commands from README.md, docs/ and examples/ without a cluster. They may fail, but not
// with the exit code 64 of a usage error.
func TestDocumentedCommandsAreValid(t *testing.T) {
	t.Parallel()
	bin, err := buildPrograms()
	if err != nil {
		t.Fatal(err)
	}
	files := []string{"../../README.md"}
	for _, pattern := range []string{"../../docs/*.md", "../../examples/*/README.md"} {
		more, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, more...)
	}
	// The benchmark tables have labels that start with "had".
	files = slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "performance.md") })
	dir := t.TempDir()
	for _, name := range []string{"cluster.toml", "had.toml", "faulty.toml"} {
		text, err := os.ReadFile("../../cmd/hactl/testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	token := "had2.0123456789ab.00112233445566778899aabbccddeeff." + strings.Repeat("0", 64)
	run := func(line string, more ...string) (int, string) {
		args := append(strings.Fields(strings.NewReplacer("TOKEN", token, "ITS_OWN_ADDRESS", "10.0.0.9").Replace(line)),
			more...)
		args[0] = filepath.Join(bin, args[0])
		address := "10.0.0.9"
		if i := slices.Index(args, "--address"); i >= 0 && i+1 < len(args) {
			address, _, _ = strings.Cut(args[i+1], "/") // The address of `hactl protect` has a prefix length.
		}
		cmd := exec.CommandContext(t.Context(), "unshare",
			append([]string{"--mount", "--net", "sh", "-c", sandboxScript, "sh", address}, args...)...)
		cmd.Dir, cmd.WaitDelay = dir, time.Second
		out, _ := cmd.CombinedOutput()
		return cmd.ProcessState.ExitCode(), string(out)
	}
	seen := map[string]bool{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		typed, mentioned := extractCommands(string(text))
		for _, line := range typed {
			if seen[line] {
				continue
			}
			seen[line] = true
			if code, out := run(line); code == 64 || code == 99 || code < 0 {
				t.Errorf("%s: `%s` ends with %d: %s", file, line, code, out)
			}
		}
		for _, line := range mentioned { // These often lack their arguments, so only check them with --help.
			if seen[line] {
				continue
			}
			seen[line] = true
			line, _, _ = strings.Cut(line, " -- ") // After "--", --help would go to another program.
			code, out := run(line, "--help")
			if code != 0 {
				code, out = run(line, "1s", "--help") // The command may end with a flag that needs a value.
			}
			if code != 0 {
				t.Errorf("%s: there is no `%s`: %s", file, line, out)
			}
		}
		// After an installation from a package, `hactl init` starts the agent itself (see
		// TestDebianPackageLifecycle).
		packageOnly := strings.Contains(string(text), "_amd64.deb") && !strings.Contains(string(text), "go build")
		if !packageOnly {
			checkInstallPrecedesToken(t, file, typed)
		}
	}
	if len(seen) < 70 {
		t.Errorf("only %d commands were found", len(seen))
	}
}

// checkInstallPrecedesToken checks the order of installation steps: `hactl token` needs the agent that `had
// install` starts.
func checkInstallPrecedesToken(t *testing.T, file string, typed []string) {
	founded, runs := false, false
	for _, line := range typed {
		switch {
		case strings.HasPrefix(line, "hactl init "):
			founded, runs = true, false
		case strings.HasPrefix(line, "had install"):
			runs = true
		case strings.HasPrefix(line, "hactl token") && founded && !runs:
			t.Errorf("%s: `%s` has no agent to ask: `had install --now` comes first", file, line)
			return
		}
	}
}
