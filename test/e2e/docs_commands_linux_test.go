//go:build integration

package e2e

import (
	"context"
	"io/fs"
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

// notCommands lists inline code that looks like a command, but is not a command on Linux.
var notCommands = []string{
	"had failover cluster", // The name of the Windows firewall rules.
	"had standard",         // A system in the benchmarks.
	"had stop",             // Exists only on Windows.
	"hactl COMMAND --help",
}

var (
	inlineCommand    = regexp.MustCompile("`((?:hactl|had) [^`]+)`")
	codeBlockCommand = regexp.MustCompile(`^\s*(?:\$ )?((?:hactl|had) .*)$`)
	quotedArgument   = regexp.MustCompile(`"[^"]*"`)
	commandSuffix    = regexp.MustCompile(`\s+[#|>] .*$`) // A comment, pipe or redirection.
)

// extractCommands returns the had and hactl commands in a Markdown text. Typed commands are complete and come
// from code blocks. Mentioned commands come from sentences and tables. Blocks of the language "text" are skipped,
// because they contain output, diagrams or syntax summaries.
func extractCommands(text string) (typed, mentioned []string) {
	text = strings.ReplaceAll(text, "\\\n", " ")
	fenced, language := false, ""
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if rest, isFence := strings.CutPrefix(strings.TrimSpace(line), "```"); isFence {
			fenced, language = !fenced, rest
			continue
		}
		if language == "text" {
			continue
		}
		if fenced {
			if m := codeBlockCommand.FindStringSubmatch(line); m != nil && !strings.Contains(line, "[") {
				typed = append(typed, commandSuffix.ReplaceAllString(m[1], ""))
			}
			continue
		}
		for _, m := range inlineCommand.FindAllStringSubmatch(line, -1) {
			if !strings.Contains(m[1], "[") && !slices.Contains(notCommands, m[1]) {
				mentioned = append(mentioned, m[1])
			}
		}
	}
	return typed, mentioned
}

// listManualPages returns README.md, the READMEs of the examples, and all Markdown pages under docs/.
func listManualPages(t *testing.T) []string {
	t.Helper()
	pages, err := filepath.Glob("../../examples/*/README.md")
	if err != nil {
		t.Fatal(err)
	}
	err = filepath.WalkDir("../../docs", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "node_modules", entry.Name() == ".vitepress":
			return fs.SkipDir
		case filepath.Ext(path) == ".md":
			pages = append(pages, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return append(pages, "../../README.md")
}

// This test runs the commands from README.md, docs/ and examples/ without a cluster. They may fail, but not
// with the exit code 64 of a usage error.
func TestDocumentedCommandsAreValid(t *testing.T) {
	t.Parallel()
	bin, err := buildPrograms()
	if err != nil {
		t.Fatal(err)
	}
	files := listManualPages(t)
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
	// The setup token has expired, so that no command waits for other nodes.
	setupToken := "had2-setup:member:20200101T000000Z:tomcat1,tomcat2:witness:" + strings.Repeat("0", 32)
	for name, text := range map[string]string{"token.txt": token, "setup.txt": setupToken} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run := func(line string, more ...string) (int, string) {
		line = quotedArgument.ReplaceAllStringFunc(line, func(quoted string) string {
			return strings.ReplaceAll(strings.Trim(quoted, `"`), " ", "_")
		})
		args := append(strings.Fields(strings.NewReplacer("TOKEN", token, "ITS_OWN_ADDRESS", "10.0.0.9").Replace(line)),
			more...)
		args[0] = filepath.Join(bin, args[0])
		address := "10.0.0.9"
		i := max(slices.Index(args, "--address"), slices.Index(args, "-a"))
		if i >= 0 && i+1 < len(args) && !slices.Contains(args, "render") {
			address, _, _ = strings.Cut(args[i+1], "/") // The address of `hactl protect` has a prefix length.
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		cmd := exec.CommandContext(ctx, "unshare",
			append([]string{"--mount", "--net", "sh", "-c", sandboxScript, "sh", address}, args...)...)
		cmd.Dir, cmd.WaitDelay = dir, time.Second
		cmd.Stdin = strings.NewReader(token + "\n") // For commands that read a token or a password.
		out, _ := cmd.CombinedOutput()
		if ctx.Err() != nil {
			return 0, string(out) // A command such as `hactl status --watch` is valid and runs until it is stopped.
		}
		return cmd.ProcessState.ExitCode(), string(out)
	}
	seen, mentions := map[string]bool{}, map[string][]string{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		typed, mentioned := extractCommands(string(text))
		mentions[file] = mentioned
		for _, line := range typed {
			if seen[line] {
				continue
			}
			seen[line] = true
			var more []string
			if strings.HasPrefix(line, "hactl config edit") {
				more = []string{"--help"} // Without a terminal, this command is always a usage error.
			}
			if code, out := run(line, more...); code == 64 || code == 99 || code < 0 {
				t.Errorf("%s: `%s` exits with %d: %s", file, line, code, out)
			}
		}
	}

	// A mentioned command often lacks its arguments, so it is only checked with --help. That check comes second, because it
	// must not replace the run of a command that another page has in a code block.
	for _, file := range files {
		for _, line := range mentions[file] {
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
	}
	if len(seen) < 70 {
		t.Errorf("only %d commands were found", len(seen))
	}
}
