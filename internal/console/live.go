package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/localsock"
)

// pageState is what a page shows.
type pageState struct {
	api.Status
	Groups        []groupCard    `json:"groups"`
	Role          localsock.Role `json:"role"`   // of the person
	Person        string         `json:"person"` // who has signed in
	Others        []string       `json:"others"` // consoles of the other nodes
	Todo          []string       `json:"todo"`
	NeedsOperator bool           `json:"act"` // somebody has to do some of it
}

// groupCard is what the overview shows of a group: there may be a thousand. Its own page asks for the rest.
type groupCard struct {
	api.GroupStatus
	Unhealthy bool     `json:"sick,omitempty"`
	Down      bool     `json:"down,omitempty"` // as `hactl status` counts it
	Why       struct{} `json:"why,omitzero"`
	Move      struct{} `json:"move,omitzero"`
	Resources struct{} `json:"resources,omitzero"`
}

const (
	pollInterval      = 400 * time.Millisecond // at the cluster, for one page
	keepAliveInterval = 2 * time.Second        // so that a page notices that it has lost its node
	writeTimeout      = 10 * time.Second       // for a browser that does not read

	handoverInterval = handoverTTL / 4
)

// streamStatus sends the status whenever it has changed.
func (c *Console) streamStatus(w http.ResponseWriter, r *http.Request) {
	rc := http.NewResponseController(w)
	w.Header().Set("Content-Type", "text/event-stream")
	_ = rc.SetReadDeadline(time.Time{}) // it lasts longer than any request

	first, _ := c.authenticateSession(r)          // its end is noticed below
	from, _, _ := net.SplitHostPort(r.RemoteAddr) // a machine that wakes up in another network has left its pages open
	who, browser := api.CallerName(r.Context()), first.KeyDigest+" "+from
	if !c.open(who, browser, 1) {
		fmt.Fprint(w, "event: over\ndata: busy\n\n")
		return
	}
	defer c.open(who, browser, -1)
	last, sent, handed := "", time.Time{}, time.Time{}
	for {
		p, err := c.authenticateSession(r)
		if err != nil { // signed out, removed, or too long ago
			fmt.Fprint(w, "event: over\ndata: \n\n")
			return
		}
		if time.Since(handed) >= handoverInterval {
			fmt.Fprintf(w, "event: handover\ndata: %s\n\n", c.issueHandover(p))
			handed = time.Now()
		}
		text := last
		if st, err := c.cachedStatus(r.Context()); err == nil {
			text = c.encodePageState(st, p)
		}
		if text != last || time.Since(sent) >= keepAliveInterval {
			data := ""
			if text != last {
				data = text
			}
			_ = rc.SetWriteDeadline(time.Now().Add(writeTimeout))
			if _, err := fmt.Fprintf(w, "data: %s\n\n", data); err != nil || rc.Flush() != nil {
				return
			}
			last, sent = text, time.Now()
		}
		if !clock.Sleep(r.Context(), pollInterval) {
			return
		}
	}
}

// open counts the live pages of a person, and of his browser; false: there are too many.
func (c *Console) open(who, browser string, n int) bool {
	c.streamsMu.Lock()
	defer c.streamsMu.Unlock()
	if n > 0 && (c.streams[who] >= maxStreamsPerPerson || c.streams[browser] >= maxStreamsPerBrowser) {
		return false
	}
	for _, of := range []string{who, browser} {
		if c.streams[of] += n; c.streams[of] == 0 {
			delete(c.streams, of)
		}
	}
	return true
}

// cachedStatus returns the status, which the leader is asked for once for all pages, also if the one that asks is closed.
func (c *Console) cachedStatus(ctx context.Context) (api.Status, error) {
	c.statusMu.Lock()
	defer c.statusMu.Unlock()
	if time.Since(c.statusAt) < pollInterval*3/4 {
		return c.status, c.statusErr
	}
	c.status, c.statusErr = c.Backend.Status(context.WithoutCancel(ctx))
	c.statusAt = time.Now()
	return c.status, c.statusErr
}

// encodePageState makes the text for a page.
func (c *Console) encodePageState(st api.Status, p token) string {
	text, err := json.Marshal(c.buildPageState(st, p))
	if err != nil {
		return ""
	}
	return string(text)
}

// buildPageState leaves out what changes all the time and says nothing. A new cluster has lists without entries, not null.
func (c *Console) buildPageState(st api.Status, p token) pageState {
	at := st.At
	st.At, st.Nodes = time.Time{}, append([]api.NodeStatus{}, st.Nodes...)
	for i := range st.Nodes {
		st.Nodes[i].LastSeen, st.Nodes[i].Lease = 0, 0
	}
	pic := pageState{Status: st, Groups: make([]groupCard, len(st.Groups)), Role: c.currentRole(p), Person: p.Who, Others: c.peerURLs()}
	for i, g := range st.Groups {
		_, sick := g.FailingOnOwner()
		pic.Groups[i] = groupCard{GroupStatus: g, Unhealthy: sick, Down: g.IsDown(at)}
	}
	pic.addAdvice()
	return pic
}

// addAdvice says what there is to do, and whether somebody has to do it or the cluster does it automatically.
func (p *pageState) addAdvice() {
	for _, n := range p.Nodes {
		if text := n.Remedy(); text != "" {
			p.Todo, p.NeedsOperator = append(p.Todo, text), true
		}
	}
	for _, m := range p.Maintenance {
		p.Todo = append(p.Todo, api.DescribeMaintenance(m))
	}
	for _, w := range p.Warnings {
		switch {
		case slices.Contains(p.Todo, w):
			continue
		case strings.Contains(w, health.LeftToStart):
		case strings.Contains(w, " is "+cluster.HealthHung): // for hung_timeout
			w += ": had starts it again if it does not recover"
		default:
			p.NeedsOperator = true
		}
		p.Todo = append(p.Todo, w)
	}
}
