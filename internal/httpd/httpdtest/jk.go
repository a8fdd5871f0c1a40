// Package httpdtest is a web server for tests whose balancers have members, with the status page of mod_jk. Package
// test/e2e has the real one.
package httpdtest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// JK is a web server with mod_jk. Its fields are read and changed under Do.
type JK struct {
	Stop         func() // nobody listens at its port afterwards
	URL          string
	Members      []*Member
	Unavailable  bool   // it does not answer in time
	BeforeChange func() // called before a member is changed

	mu sync.Mutex
}

// Member is one member of the balancer "lb".
type Member struct {
	Name       string
	Activation string // ACT, DIS, STP
	State      string // as mod_jk writes it
	Busy       int
	Elected    int
	ReadOnly   bool // it refuses changes
}

// New starts a web server whose balancer has these members.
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

// Do reads or changes it.
func (j *JK) Do(f func()) {
	j.mu.Lock()
	defer j.mu.Unlock()
	f()
}

// Activations are those of all members, in their order.
func (j *JK) Activations() string {
	var all []string
	j.Do(func() {
		for _, m := range j.Members {
			all = append(all, m.Activation)
		}
	})
	return strings.Join(all, " ")
}

// ServeHTTP is the status worker.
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
			fmt.Fprintf(w, `<jk:member name="%s" route="%[1]s" activation="%s" state="%s" busy="%d" elected="%d"/>`, m.Name,
				m.Activation, m.State, m.Busy, m.Elected)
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
