package health

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/httpd/httpdtest"
)

func TestAWebServerNeedsAMemberThatCanServe(t *testing.T) {
	jk := httpdtest.New(t, "tomcat1", "tomcat2")
	p := NewProbe(Spec{Kind: KindBalancer, URL: jk.URL, Timeout: 10 * time.Second}, nil)
	for _, c := range []struct {
		first, second string // states
		activation    string // of the second
		want          Outcome
		detail        string
	}{
		{"OK", "OK/IDLE", "ACT", Pass, "2 members can serve"},
		{"ERR", "OK", "ACT", Warn, "tomcat1 of lb is in error"},
		{"ERR", "ERR/REC", "ACT", Warn, "tomcat1 of lb is in error"},
		{"ERR", "ERR", "ACT", Wrong, "balancer lb has no member that could serve"},
		{"OK/BUSY", "OK/BUSY", "ACT", Wrong, "tomcat2 of lb has no free connection"},
		{"ERR", "OK", "STP", Wrong, "balancer lb has no member that could serve"},
	} {
		jk.Do(func() {
			jk.Members[0].State, jk.Members[1].State, jk.Members[1].Activation = c.first, c.second, c.activation
		})
		if r := p.Check(t.Context()); r.Outcome != c.want || !strings.Contains(r.Detail, c.detail) {
			t.Errorf("%+v: %s, %s", c, r.Outcome, r.Detail)
		}
	}
	jk.Do(func() { jk.Members = nil })
	if r := p.Check(t.Context()); r.Outcome != Wrong {
		t.Errorf("without members: %+v", r)
	}
}

// Without a source a type would prove nothing: a service that hangs would be left alone.
func TestEachTypeSaysWhoAnswers(t *testing.T) {
	sources := []Source{FromService, FromKernel, FromSystem, FromCommand, FromOtherHost}
	for _, typ := range Types {
		if !slices.Contains(sources, typ.Source) {
			t.Errorf("type %s has the source %q: use one of %v (DESIGN.md, who answers)", typ.Kind, typ.Source, sources)
		}
	}
}

// A frozen httpd gives no status page, so this probe finds it, and `hactl timing` may say so.
func TestABalancerProbeSeesAHang(t *testing.T) {
	if !(Spec{Kind: KindBalancer}).DetectsHang() || (Spec{Kind: KindTCP}).DetectsHang() {
		t.Error("a probe of type balancer needs an answer of httpd, one of type tcp only that of its kernel")
	}
}

func TestABalancerProbeJudgesBrokenAnswersAsHTTPDoes(t *testing.T) {
	for answer, want := range map[string]Outcome{"hello\r\n\r\n": Wrong,
		"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n":           Wrong,
		"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n<?xml ver":  Wrong,
		"HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n": Warn, // but for a login: clients need none
		"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf":     Timeout} {
		url := fmt.Sprintf("http://127.0.0.1:%d/jk-status", peer(t, saying(answer)))
		expect(t, check(t, Spec{Kind: KindBalancer, URL: url, Timeout: brief}), want, "")
	}
}

// httpd cannot read its AuthUserFile. It still asks for a login, unless it is broken altogether.
func TestAWebServerThatCannotCheckTheLoginOfTheProbeServes(t *testing.T) {
	for anonymous, want := range map[int]Outcome{http.StatusUnauthorized: Warn, http.StatusInternalServerError: Wrong} {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, _, login := r.BasicAuth(); login {
				w.WriteHeader(http.StatusInternalServerError)
			} else {
				w.WriteHeader(anonymous)
			}
		}))
		r := check(t, Spec{Kind: KindBalancer, URL: strings.Replace(srv.URL, "//", "//had:s3cret@", 1)})
		if expect(t, r, want, "500"); r.Broken != (want == Warn) { // it has seen no member: somebody must be told
			t.Errorf("%s, broken: %v", r.Outcome, r.Broken)
		}
		srv.Close()
	}
}
