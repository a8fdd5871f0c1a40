package shell

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"
)

// scripts holds files by their absolute paths.
type scripts map[string]string

func (s scripts) ReadFile(path string, limit int64) ([]byte, error) {
	text, exists := s[path]
	if !exists {
		return nil, fs.ErrNotExist
	}
	return []byte(text[:min(len(text), int(limit))]), nil
}

func (s scripts) Stat(path string) (fs.FileInfo, error) {
	if _, exists := s[path]; !exists {
		return nil, fs.ErrNotExist
	}
	return fstest.MapFS{"file": {}}.Stat("file")
}

func read(script string) Result {
	return Read(scripts{"/main": script, "/other": "X=other; return; X=after"}, "/main", map[string]string{"BASE": "/srv/a.b", "HOME": "/home/u"})
}

func TestKnownValuesAreThoseOfARealShell(t *testing.T) {
	for script, want := range map[string]string{
		"X=-Da\nX=\"$X -Db\"\nexport X=\"${X} -Dc\" # comment": "-Da -Db -Dc",
		"X=\"-Da \\\n -Db\"":               "-Da  -Db",
		"X=\"-Da\n-Db\"":                   "-Da\n-Db",
		`D=$BASE/d; X=$D/x\ y'$D'"\"\$\n"`: `/srv/a.b/d/x y$D"$\n`,
		"X=a; X+=b":                        "ab",
		`export "X=a b"`:                   "a b",
		"X=~/a":                            "/home/u/a",
		`X=${NONE:-a}${BASE:+b}${NONE:+c}; : "${Y:=d}"; X=$X$Y`:                "abd",
		"X=${BASE%.*}${BASE##*/}":                                              "/srv/aa.b",
		"X=a; X=b true; (X=c); X=d | X=e; f() { X=f; }":                        "a",
		"f() { X=a; return; X=b; }; f; X=${X}c":                                "ac",
		"X=a; cat >/dev/null <<E\nX=b\nE":                                      "a",
		"f() { local X=b Y=c; Z=$X; }; X=a; f; X=$X$Z${Y:-d}":                  "abd",
		"f() { declare X=b; declare -g Y=c; }; X=a; f; X=$X$Y":                 "ac",
		"# Gr\xfc\xdfe\nX=a # \xe4":                                            "a",
		"X=a; unset X; X=${X-b}":                                               "b",
		`[ -z "$NONE" ] && X=a; test -n "$NONE" && X=b`:                        "a",
		`[[ -f /no/such/file ]] || X=a; [ ! -d /no/such/file ] || X=b`:         "a",
		`if [ "$BASE" != /srv/a.b ]; then X=a; elif :; then X=b; else X=c; fi`: "b",
	} {
		if got := read(script); got.Variables["X"] != want || len(got.Problems) > 0 {
			t.Errorf("%s: got %q with %v, want %q", script, got.Variables["X"], got.Problems, want)
		}
		if runtime.GOOS != "linux" {
			continue
		}
		bash := exec.Command("bash", "-c", script+"\nprintf %s \"$X\"")
		bash.Env = []string{"BASE=/srv/a.b", "HOME=/home/u", "PATH=" + os.Getenv("PATH")}
		if got, err := bash.Output(); err != nil || string(got) != want {
			t.Errorf("%s: bash prints %q: %v", script, got, err)
		}
	}
}

func TestWhatOnlyARunWouldShowIsUnknown(t *testing.T) {
	for script, want := range map[string]string{
		"X=\"-Da -Dn=$(hostname -s) -Dm=`id`\"": "-Da -Dn=? -Dm=?",
		"X=$NONE/a":                             "~/a",
		`X=-Da; if grep -q a b; then X="$X -Db"; fi; X="$X -Dc"`: "-Da -Db! -Dc",
		`X=-Da; case $1 in start) X="-Db $X";; esac`:             "-Db! -Da",
		`[ "$HOSTNAME" = n1 ] && X=/a || X=/b`:                   "/b! /a!",
		`a && D=/a || D=/b; X="-Dc=$D -Dd=$D/d"`:                 "-Dc=? -Dd=?/d",
		`X=a; [ "$1" = run ] && return; X=b`:                     "a! b!",
		`f() { X=a; if b; then return; fi; X=b; }; f; X="$X c"`:  "a! b! c",
		"X=/gr\xfcn":                         "/gr?n",
		`X=${BASE#[@-\:]}`:                   "?",
		`for f in a b; do X=/$f; done`:       "/?",
		`[ -z "$JAVA_HOME" ] && exit 1; X=a`: "a",
		`X=a; read X`:                        "?",
		`eval "$(secrets)"; X=${Y:-a}`:       "~ a!",
		`[ -r /other ] && . /other; X=${X}s`: "others",
	} {
		if got := strings.NewReplacer(Possible, "!", Unset, "~", Unknown, "?").Replace(read(script).Variables["X"]); got != want {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
}

func TestProblemsAreReported(t *testing.T) {
	for script, want := range map[string]error{
		". /missing": nil, ". $(dirname $0)/a": ErrHiddenCommand, "if then": ErrSyntax, ". /main": ErrTooComplex,
		strings.Repeat("# comment\n", 7000): ErrTooLarge,
	} {
		if got := read("X=a\n" + script); !errors.Is(got.Problems["/main"], want) || got.Variables["X"] != "a" {
			t.Errorf("%.20s: got %+v, want %v", script, got, want)
		}
	}
}

func TestSyntaxErrorNamesItsLine(t *testing.T) {
	if err := read("X=a\n\nX=b )").Problems["/main"]; !strings.HasSuffix(fmt.Sprint(err), "line 3") {
		t.Errorf("got %v", err)
	}
}

type panickingFiles struct{ scripts }

func (panickingFiles) Stat(string) (fs.FileInfo, error) { panic("a fault") }

func TestPanicMakesTheScriptUnreadable(t *testing.T) {
	if got := Read(panickingFiles{scripts{"/main": "[ -f /a ]"}}, "/main", nil); !errors.Is(got.Problems["/main"], errPanic) {
		t.Errorf("got %+v", got)
	}
}

func TestNothingIsExecuted(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	read(strings.ReplaceAll("touch @; X=$(touch @); X=`touch @`; : >@; cat <(touch @); eval touch @; X=${BASE#$(touch @)}", "@", file))
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the script has created its file: %v", err)
	}
}

func TestHostileScriptTakesLimitedMemory(t *testing.T) {
	fill := func(text string) string { return strings.Repeat(text, 60_000/len(text)) }
	large := "X='a b'\n" + strings.Repeat("X=$X$X\n", 15)
	variables := ""
	for i := range 4000 {
		variables += fmt.Sprintf("V%d= ", i)
	}
	for name, script := range map[string]string{
		"doubling":       "X=a\n" + fill("X=$X$X\n"),
		"one long word":  large + "Y=" + fill("$X"),
		"appending":      large + fill("X+=a\n"),
		"replacing":      large + "X=${X//a/$X}",
		"patterns":       large + fill("Y=${X%%*a*b*c*d}\n"),
		"long pattern":   large + "Y=${X#" + fill("*a") + "}",
		"merging":        large + fill("a && X=\"$X c\"\n"),
		"recursion":      "f() { f; f; }; f",
		"sourcing":       ". /main; . /main\n" + fill("#"),
		"endless loop":   "while true; do X=a$X; done",
		"many branches":  variables + "\n" + strings.Repeat("a&&b\n", 6000),
		"many items":     "f() { case a in " + fill("a)f;;") + " esac; }; f",
		"many arguments": "f() { f; f; unset " + fill("a ") + "; }; f",
		"substitutions":  "X=" + fill("$("),
		"parentheses":    "X=$((" + fill("("),
		"subshells":      fill("( "),
		"defaults":       "X=" + strings.Repeat("${a:-", 10_000) + "b" + strings.Repeat("}", 10_000),
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		read(script)
		runtime.ReadMemStats(&after)
		if heap, stack := (after.TotalAlloc-before.TotalAlloc)>>20, after.StackInuse>>20; heap > 100 || stack > 40 {
			t.Errorf("%s: allocated %d MiB, with a stack of %d MiB", name, heap, stack)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add("export X=\"$X -Da=${BASE%/*}\" Y=${Z:=~/a}\nf() { . /other; }\nif [ ! -f /other ] || [[ -z $Y ]]; then f; else X+=`a`; fi")
	f.Add("case $1 in a) unset X;; esac; for i in 1; do read Y; done; declare -a Z=(a); X=${BASE##[a-z]*}")
	f.Add(`x=abc; y=${x#[@-\:]}`)
	f.Add(`x=a.b; y=${x%%[![:alpha:]]*}${x%\.?}${x##[^a-z\]]}`)
	f.Add("f() { local X=$1; a && return; X+=b; }; f # \xfc")
	f.Fuzz(func(t *testing.T, script string) {
		result, size := read(script), 0
		if errors.Is(result.Problems["/main"], errPanic) {
			t.Error("the reader has panicked")
		}
		for _, value := range result.Variables {
			size += len(value)
		}
		if size > 2*budget {
			t.Errorf("the values have %d bytes", size)
		}
	})
}
