// Package httpdtest provides a fake mod_jk status worker. The tests in test/e2e use the real one.
package httpdtest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// JK is a fake web server with mod_jk. Access its fields inside Do.
type JK struct {
	Stop         func() // Closes the listener.
	URL          string
	Members      []*Member
	Unavailable  bool   // Makes every request fail with status 504.
	BeforeChange func() // If set, it is called before a member is changed.

	mu sync.Mutex
}

// Member is one member of the balancer "lb".
type Member struct {
	Name       string
	Host       string
	Redirect   string
	Activation string // ACT, DIS or STP.
	State      string // In mod_jk's notation, such as OK or ERR/REC.
	Busy       int
	Elected    int
	ReadOnly   bool // Makes changes to this member fail.
}

// New starts a server with the named members, all active. The server stops when the test ends.
func New(t *testing.T, names ...string) *JK {
	j := &JK{}
	for _, name := range names {
		j.Members = append(j.Members, &Member{Name: name, Activation: "ACT", State: "OK"})
	}
	server := httptest.NewServer(j)
	t.Cleanup(server.Close)
	j.URL, j.Stop = server.URL+"/jk-status", server.Close
	return j
}

// Do calls f while holding the server's lock.
func (j *JK) Do(f func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	f()
}

// Activations returns the activation of each member, such as "DIS ACT".
func (j *JK) Activations() string {
	var all []string
	j.Do(func() {
		for _, m := range j.Members {
			all = append(all, m.Activation)
		}
	})
	return strings.Join(all, " ")
}

// ServeHTTP implements the status worker.
func (j *JK) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.Unavailable {
		http.Error(w, "no answer", http.StatusGatewayTimeout)
		return
	}
	fmt.Fprint(w, `<?xml version="1.0" encoding="UTF-8" ?><jk:status xmlns:jk="http://tomcat.apache.org">`)
	defer fmt.Fprint(w, `</jk:status>`)
	if q.Get("cmd") == "" {
		fmt.Fprint(w, `<jk:balancers><jk:balancer name="lb">`)
		for _, m := range j.Members {
			fmt.Fprintf(w, `<jk:member name="%s" route="%[1]s" activation="%s" state="%s" busy="%d" elected="%d" host="%s" redirect="%s"/>`,
				m.Name, m.Activation, m.State, m.Busy, m.Elected, m.Host, m.Redirect)
		}
		fmt.Fprint(w, `</jk:balancer></jk:balancers><jk:result type="OK" message="Action finished"/>`)
		return
	}
	for _, m := range j.Members {
		if m.Name != q.Get("sw") || q.Get("w") != "lb" || m.ReadOnly {
			continue
		}
		if j.BeforeChange != nil {
			j.BeforeChange()
		}
		switch q.Get("cmd") {
		case "recover":
			m.State = "ERR/REC"
		case "update":
			m.Activation = map[string]string{"0": "ACT", "1": "DIS", "2": "STP"}[q.Get("vwa")]
		}
		fmt.Fprint(w, `<jk:result type="OK" message="Action finished"/>`)
		return
	}
	fmt.Fprint(w, `<jk:result type="ERROR" message="could not find sub worker"/>`)
}
