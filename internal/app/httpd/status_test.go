package httpd

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

func fixture(t testing.TB, file string) []byte {
	t.Helper()
	text, err := os.ReadFile("testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// The pages were recorded from Debian's apache2 2.4.72 and mod_jk 1.2.48.
func TestParseRealStatusPages(t *testing.T) {
	for _, c := range []struct {
		file string
		want []Member
	}{
		{"jk-status.xml", []Member{
			{Balancer: "lb", Name: "tomcat1", Route: "tomcat1", Host: "198.18.0.11", Address: "198.18.0.11", Port: 8009, NoReplyTimeout: true,
				Activation: Active, State: Error,
				Requests: 6},
			{Balancer: "lb", Name: "tomcat2", Route: "tomcat2", Host: "198.18.0.12", Address: "198.18.0.12", Port: 8009, NoReplyTimeout: true,
				Activation: Active, State: OK,
				Requests: 11},
			{Balancer: "lb2", Name: "op1", Route: "tomcat1", Host: "198.18.0.11", Address: "198.18.0.11", Port: 8009, NoReplyTimeout: true,
				Activation: Active, State: OK},
			{Balancer: "lb2", Name: "tomcat2", Route: "tomcat2", Host: "198.18.0.12", Address: "198.18.0.12", Port: 8009, NoReplyTimeout: true,
				Activation: Active, State: OK,
				Requests: 11}}},
		{"balancer-manager.xml", []Member{
			{Balancer: "app", Name: "http://198.18.0.11:8080", Route: "tomcat1", Host: "198.18.0.11", Port: 8080,
				Activation: Active, State: OK, SessionCookie: "JSESSIONID", proxy: true, nonce: "cd6148e1-ffb0-3183-769d-f59ff21f8101"},
			{Balancer: "app", Name: "http://198.18.0.12:8080", Route: "tomcat2", Host: "198.18.0.12", Port: 8080,
				Activation: Active, State: OK, SessionCookie: "JSESSIONID", proxy: true, nonce: "cd6148e1-ffb0-3183-769d-f59ff21f8101"},
			{Balancer: "op", Name: "ajp://198.18.0.11", Route: "tomcat1", Host: "198.18.0.11", Port: 8009,
				Activation: Active, State: OK, NotSticky: true, proxy: true, nonce: "66e713ad-02ae-927f-36a5-23e8733af717"},
			{Balancer: "op", Name: "ajp://198.18.0.12", Route: "tomcat2", Host: "198.18.0.12", Port: 8009,
				Activation: Active, State: OK, NotSticky: true, proxy: true, nonce: "66e713ad-02ae-927f-36a5-23e8733af717"}}},
	} {
		got, err := Parse(fixture(t, c.file))
		if diff := cmp.Diff(c.want, got, cmp.AllowUnexported(Member{}), cmpopts.EquateEmpty()); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", c.file, err, diff)
		}
	}
}

func TestParseProxyStatus(t *testing.T) {
	for flags, want := range map[string]struct {
		State
		Activation
	}{
		"Init Ok ":              {OK, Active},
		"Init Stby Ok ":         {OK, Active},
		"Init Drn Ok ":          {OK, Disabled},
		"Init Drn Dis Stop Err": {Error, Stopped},
		"Init Stop ":            {OK, Stopped},
		"Init HcFl ":            {Error, Active},
		"":                      {OK, Active},
	} {
		if s, a := parseProxyStatus(flags); s != want.State || a != want.Activation {
			t.Errorf("parseProxyStatus(%q) unexpectedly returned %s, %s", flags, s, a)
		}
	}
}

func TestParseRejectsTooManyMembers(t *testing.T) {
	for n, refused := range map[int]bool{maxMembers: false, maxMembers + 1: true} {
		page := `<status><balancers><balancer>` + strings.Repeat(`<member name="n1"/>`, n) +
			`</balancer></balancers><result type="OK"/></status>`
		if got, err := Parse([]byte(page)); (err != nil) != refused || !refused && len(got) != n {
			t.Errorf("page with %d members: parsed %d, error %v", n, len(got), err)
		}
	}
}

// A compromised web server must not be able to exhaust an agent's memory or bloat the status.
func TestParseRejectsOversizedPages(t *testing.T) {
	const well = `<result type="OK"/></status>`
	long := strings.Repeat("x", 1<<20)
	for name, page := range map[string]string{
		"attributes without a value": "<status><a " + strings.Repeat("a ", maxXMLTokens) + "/>" + well,
		"attributes without a blank": "<status><a " + strings.Repeat(`a=""`, maxXMLTokens) + "/>" + well,
		"a long name": `<status><balancers><balancer name="` + long + `"><member/></balancer></balancers>` +
			well,
		"a long refusal": `<status><result message="` + long + `"/></status>`,
	} {
		if _, err := Parse([]byte(page)); err == nil || len(err.Error()) > 2*maxMemberTextBytes {
			t.Errorf("%s: %.80v", name, err)
		}
	}
}

func TestParseRejectsOtherPages(t *testing.T) {
	for _, text := range []string{"", "<html><body>It works!</body></html>", "<a><b></a>", `{"status": "ok"}`} {
		if _, err := Parse([]byte(text)); !errors.Is(err, ErrNoStatus) {
			t.Errorf("%q: %v", text, err)
		}
	}
	refused := `<jk:status xmlns:jk="x"><jk:result type="ERROR" message="read only"/></jk:status>`
	if _, err := Parse([]byte(refused)); err == nil || !strings.Contains(err.Error(), "read only") {
		t.Error(err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(fixture(f, "jk-status.xml"))
	f.Add(fixture(f, "balancer-manager.xml"))
	f.Fuzz(func(t *testing.T, text []byte) {
		members, err := Parse(text)
		if err != nil && members != nil {
			t.Error("Parse returned both members and an error")
		}
		for _, m := range members {
			if m.Activation == "" || m.State == "" {
				t.Errorf("%+v has no state", m)
			}
		}
	})
}

// A hostile page must not exhaust the agent's memory, which would cost the agent its lease.
func TestParseRejectsDeepNestingCheaply(t *testing.T) {
	text := []byte("<status>" + strings.Repeat("<a>", 1<<20))
	if n := testing.AllocsPerRun(1, func() { _, _ = Parse(text) }); n > 1000 {
		t.Errorf("Parse made %.0f allocations, want at most 1000", n)
	}
}
