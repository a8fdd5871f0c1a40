package arch

import (
	"go/ast"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

var (
	// printedTitle matches the ways in which a message names a page or a section of the manual. A title can be followed
	// by the path of its page.
	printedTitle = regexp.MustCompile(`"([^"]+)" in (?:the manual(?:: docs/(\S+\.md))?|docs/(\S+\.md))|manual's page "([^"]+)"`)

	// printedPath matches the path of a page below docs/, and an optional anchor.
	printedPath = regexp.MustCompile(`(?:[\w/]*docs/|\}/)?([\w/-]+\.md)\b(?:#([\w-]+))?`)
)

// A manualReference names a page of the manual, a heading, or both.
type manualReference struct {
	page   string // Relative to docs/. If it is empty, the title may be on any page.
	title  string
	anchor string
}

func findManualReferences(text string) (references []manualReference) {
	for _, m := range printedTitle.FindAllStringSubmatch(text, -1) {
		references = append(references, manualReference{title: m[1] + m[4], page: m[2] + m[3]})
	}
	for _, m := range printedPath.FindAllStringSubmatch(text, -1) {
		references = append(references, manualReference{page: m[1], anchor: m[2]})
	}
	return references
}

// existsIn reports whether the reference leads somewhere. The keys of headings are the pages of the manual.
func (r manualReference) existsIn(headings map[string][]string) bool {
	isTarget := func(heading string) bool {
		return (r.title == "" || heading == r.title) && (r.anchor == "" || anchor(heading) == r.anchor)
	}
	for page, titles := range headings {
		if (r.page == "" || r.page == page) && slices.ContainsFunc(titles, isTarget) {
			return true
		}
	}
	return false
}

// Messages, man pages and the console send users to the manual, so a page or a heading that they name must exist.
func TestPrintedTitlesAndPathsAreInManual(t *testing.T) {
	texts := productTexts(t)
	headings := manualHeadings(t)

	found := 0
	for file, texts := range texts {
		for _, text := range texts {
			for _, reference := range findManualReferences(text) {
				found++
				if !reference.existsIn(headings) {
					t.Errorf("%s refers to %+v, which is not in the manual", file, reference)
				}
			}
		}
	}
	if found < 25 {
		t.Errorf("found only %d references to the manual", found)
	}
}

func TestFindManualReferences(t *testing.T) {
	for text, want := range map[string][]manualReference{
		`To get mail, see "Set up notifications" in the manual`: {{title: "Set up notifications"}},
		`do not follow the manual's page "Uninstall".`:          {{title: "Uninstall"}},
		`see "Restore" in the manual: docs/a/b.md.`:             {{page: "a/b.md", title: "Restore"}, {page: "a/b.md"}},
		`see "Restore" in docs/a/b.md.`:                         {{page: "a/b.md", title: "Restore"}, {page: "a/b.md"}},
		`had(8), /usr/share/doc/had/docs/index.md`:              {{page: "index.md"}},
		"`${manualDirectory}/a/b.md#some-code`":                 {{page: "a/b.md", anchor: "some-code"}},
		`copy "app.war" manually, and read tomcat.md5sums`:      nil,
	} {
		if got := findManualReferences(text); !slices.Equal(got, want) {
			t.Errorf("%s: got %+v, want %+v", text, got, want)
		}
	}
}

// productTexts returns the texts that had and hactl can print, by file: the strings in their Go code, and the text files
// and scripts that their packages embed.
func productTexts(t *testing.T) map[string][]string {
	t.Helper()
	files := sourceFiles(t)
	product := linkedPackages(files, "cmd/had", "cmd/hactl")

	texts := map[string][]string{}
	for _, f := range files {
		if product[f.pkg] && !f.isTest {
			texts[f.path] = stringsIn(f.file)
		}
	}

	root := os.DirFS(filepath.Join("..", ".."))
	for pkg := range product {
		for _, pattern := range []string{"*.txt", "static/*.js", "static/*.html"} {
			names, err := fs.Glob(root, pkg+"/"+pattern)
			if err != nil {
				t.Fatal(err)
			}
			for _, name := range names {
				texts[name] = []string{readFile(t, filepath.Join("..", "..", name))}
			}
		}
	}
	return texts
}

// stringsIn returns the string literals below a node. Literals that are concatenated count as one.
func stringsIn(root ast.Node) (texts []string) {
	ast.Inspect(root, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.BasicLit, *ast.BinaryExpr:
			text, operands := joinLiterals(n.(ast.Expr))
			texts = append(texts, text)
			for _, operand := range operands {
				texts = append(texts, stringsIn(operand)...)
			}
			return false
		}
		return true
	})
	return texts
}

// manualHeadings returns the headings of each page. The keys are relative to docs/.
func manualHeadings(t *testing.T) map[string][]string {
	t.Helper()
	docs := filepath.Join("..", "..", "docs")
	heading := regexp.MustCompile(`(?m)^#+ (.*)$`)

	headings := map[string][]string{}
	err := fs.WalkDir(os.DirFS(docs), ".", func(page string, _ fs.DirEntry, err error) error {
		for _, m := range heading.FindAllStringSubmatch(readMarkdown(t, filepath.Join(docs, page)), -1) {
			headings[page] = append(headings[page], m[1])
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return headings
}
