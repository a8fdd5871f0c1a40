package arch

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func readFile(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// codeBlocks returns the fenced code blocks of a Markdown document that are in the given language.
func codeBlocks(text, language string) (out []string) {
	for _, m := range regexp.MustCompile("(?ms)^```([a-z]*)\n(.*?)^```$").FindAllStringSubmatch(text, -1) {
		if m[1] == language {
			out = append(out, m[2])
		}
	}
	return out
}

func TestManualShowsMinimalExample(t *testing.T) {
	t.Chdir("../..")
	const page = "docs/setup/protect.md"
	got := codeBlocks(readFile(t, page), "toml")
	want := readFile(t, "examples/minimal/cluster.toml")
	if len(got) != 1 || got[0] != want {
		t.Errorf("%s shows %q, examples/minimal/cluster.toml is %q", page, got, want)
	}
}

// anchor returns the URL fragment that GitHub generates for a heading.
func anchor(heading string) string {
	s := strings.ToLower(strings.TrimSpace(strings.TrimLeft(heading, "#")))
	s = regexp.MustCompile("[^a-z0-9 _-]").ReplaceAllString(s, "")
	return strings.ReplaceAll(s, " ", "-")
}

func TestDocumentationLinksResolve(t *testing.T) {
	t.Chdir("../..")
	var docs []string
	for _, pattern := range []string{"*.md", "*/*.md", "*/*/*.md", "internal/*/*/*.md", "internal/*/*/*/*.md"} {
		matches, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		docs = append(docs, matches...)
	}
	link := regexp.MustCompile(`\]\(([^)\s]+)\)`)
	for _, doc := range docs {
		for _, m := range link.FindAllStringSubmatch(readFile(t, doc), -1) {
			target, part, _ := strings.Cut(m[1], "#")
			if strings.Contains(target, "://") {
				continue
			}
			file := doc
			if target != "" {
				file = filepath.Join(filepath.Dir(doc), target)
			}
			if _, err := os.Stat(file); err != nil {
				t.Errorf("%s links to %s, which is not there", doc, m[1])
				continue
			}
			found := part == ""
			for line := range strings.Lines(readMarkdown(t, file)) {
				found = found || strings.HasPrefix(line, "#") && anchor(line) == part
			}
			if !found {
				t.Errorf("%s links to %s: no such heading", doc, m[1])
			}
		}
	}
}

// readMarkdown returns the content of a Markdown file, or "" for any other path.
func readMarkdown(t *testing.T, name string) string {
	t.Helper()
	if filepath.Ext(name) != ".md" {
		return ""
	}
	return readFile(t, name)
}
