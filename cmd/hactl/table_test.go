package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"hacluster/internal/manage/api"
)

// FuzzTable checks that no line is wider than the terminal or contains control characters.
func FuzzTable(f *testing.F) {
	f.Add("online", "a\x1b[2J", "ééé\n", 3)
	f.Add("", strings.Repeat("x", 200), strings.Repeat("y ", 100), 9)
	f.Fuzz(func(t *testing.T, a, b, c string, n int) {
		out := &buffer{}
		e := newEnv(out, out)
		tab := table{head: []string{"A", "B", "C", "D"}, shrink: []string{"C"}}
		tab.add(a, b, c, fmt.Sprint(n))
		e.printTable(tab)
		e.printItem("Label", a+" "+b+" "+c)
		for line := range strings.Lines(out.String()) {
			line = strings.TrimSuffix(line, "\n")
			if len([]rune(line)) > textWidth {
				t.Fatalf("%d columns: %q", len([]rune(line)), line)
			}
			if strings.ContainsFunc(line, func(r rune) bool { return r < ' ' || r == 0x7f }) {
				t.Fatalf("a control character: %q", line)
			}
		}
	})
}

func TestColorIsOptional(t *testing.T) {
	d := newFixture(t, healthyBackend())
	if d.hactl(testContext(t), "status"); strings.Contains(d.Out.String(), "\x1b") {
		t.Fatal("colours without a terminal")
	}
	bare := d.Out.String()
	d.color = true
	d.hactl(testContext(t), "status")
	colored := d.Out.String()
	if !strings.Contains(colored, green+"Cluster prod is HEALTHY") {
		t.Fatalf("no colours: %q", colored)
	}
	for _, c := range []string{red, green, yellow, bold, faint, resetColor} {
		colored = strings.ReplaceAll(colored, c, "")
	}
	if d := cmp.Diff(bare, colored); d != "" {
		t.Fatalf("colours change the text: %s", d)
	}
	for _, flag := range []string{"--no-color", "-o=json"} {
		if d.hactl(testContext(t), "status", flag); strings.Contains(d.Out.String(), "\x1b") {
			t.Fatalf("colours in spite of %s", flag)
		}
	}
}

// Only columns whose content is shown elsewhere may be truncated.
func TestNodeFlagsAreNotTruncated(t *testing.T) {
	d := newFixtureWithoutAgent()
	e := d.env()
	e.Width = 80
	tb := table{head: []string{"NODE", "FLAGS", "OWNS", "ADDRESS"}, shrink: []string{"OWNS"}}
	tb.add("a-node-with-a-long-name", "drained,leaving,needs-restart,must-rejoin,no-vote,isolated", "web",
		"198.18.0.11:7400")
	e.printTable(tb)
	if out := strings.Join(strings.Fields(d.Out.String()), ""); strings.Contains(out, "…") ||
		!strings.Contains(out, "needs-restart,") || !strings.Contains(out, "isolated") {
		t.Errorf("%s", d.Out)
	}
}

func TestWrapKeepsCommandsOnOneLine(t *testing.T) {
	for text, want := range map[string]string{
		"To undo it, run `hactl resume n2`.":      "To undo it, run\n`hactl resume n2`.",
		"Run `a command longer than one line`.":   "Run `a command longer\nthan one line`.",
		"Run `hactl sync /etc/tomcat10/web.xml`.": "Run\n`hactl sync /etc/tomcat10/web.xml`.",
		"Bad `x. Run `hactl sync /etc/web.xml`":   "Bad `x. Run\n`hactl sync /etc/web.xml`",
		"An unpaired `backtick wraps as usual":    "An unpaired `backtick\nwraps as usual",
	} {
		if got := wrapTo(24, text, 0, 0); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestGroupTableKeepsAddressesWhole(t *testing.T) {
	const ipv6 = "fd00:1111:2222:3333:4444:5555:6666:7777"
	cold := []api.StandbyStatus{{Node: "n2", Ready: true, Cold: true}, {Node: "n1", Ready: true, Cold: true}}
	for _, standbys := range [][]api.StandbyStatus{cold, nil} {
		for _, addresses := range [][]string{{"198.18.100.100"}, {"198.18.100.100", ipv6, ipv6[:38] + "8"}} {
			for _, piped := range []bool{false, true} {
				d := newFixtureWithoutAgent()
				e := d.env()
				e.Piped = piped
				e.printGroups([]api.GroupStatus{{Name: "tomcat10", Offline: true, Since: noon, Addresses: addresses, Standbys: standbys}}, false)
				out := d.Out.String()
				for _, address := range addresses {
					if !strings.Contains(out, address) {
						t.Errorf("%s is cut:\n%s", address, out)
					}
				}
				if piped && strings.Count(out, "\n") != 2 {
					t.Errorf("the group takes several lines in a pipe:\n%s", out)
				}
			}
		}
	}
}

func TestWrapKeepsURLsWhole(t *testing.T) {
	const url = "https://app.example/shop/login?next=start"
	if got := wrapTo(24, "Open "+url+" now", 0, 0); got != "Open\n"+url+"\nnow" {
		t.Errorf("got %q", got)
	}
}

func TestWarningsAreWrappedOnATerminal(t *testing.T) {
	for isTerminal, want := range map[bool]int{false: 1, true: 3} {
		var out strings.Builder
		e := newFixtureWithoutAgent().env()
		e.Err, e.WrapErrors = &out, isTerminal
		e.printWarnings(api.Reply{Warnings: []string{strings.Repeat("word ", 35)}})
		if strings.Count(out.String(), "\n") != want {
			t.Errorf("want %d lines, got %q", want, &out)
		}
	}
}
