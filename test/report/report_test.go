package report

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWrapParagraph(t *testing.T) {
	word := strings.Repeat("ä", 58)
	for text, want := range map[string]string{
		"a\nb  c":                 "a b c\n",
		word + " " + word + "x d": word + " " + word + "x\nd\n",
		word + word + word + " d": word + word + word + "\nd\n",
	} {
		if got := WrapParagraph(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}

func TestReplaceSection(t *testing.T) {
	const text = "a\n<!-- begin x: by hand -->\nold\n<!-- end x -->\nb\n<!-- begin y -->\n<!-- end y -->\n"
	file := filepath.Join(t.TempDir(), "x.md")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := ReplaceSection(file, "x", "new\n"); err != nil {
		t.Fatal(err)
	}
	if ReplaceSection(file, "z", "") == nil {
		t.Error("no such section, and no error")
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != strings.Replace(text, "old", "new", 1) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestPagesHaveGeneratedSections(t *testing.T) {
	for name, file := range map[string]string{"sim": "README.md", "nemesis": "README.md",
		"bench": "BENCHMARKS.md", "scale": "BENCHMARKS.md"} {
		text, err := os.ReadFile(filepath.Join("..", file))
		if err != nil || !strings.Contains(string(text), "\n<!-- begin "+name) ||
			!strings.Contains(string(text), "\n<!-- end "+name+" -->") {
			t.Errorf("%s has no section %q: %v", file, name, err)
		}
	}
}
