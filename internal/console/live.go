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

// picture is what a page shows.
type picture struct {
	api.Status
	Groups []card         `json:"groups"`
	Role   localsock.Role `json:"role"`   // of the person
	Person string         `json:"person"` // who has signed in
	Others []string       `json:"others"` // consoles of the other nodes
	Todo   []string       `json:"todo"`
	Act    bool           `json:"act"` // somebody has to do some of it
}

// card is what the overview shows of a group: there may be a thousand. Its own page asks for the rest.
type card struct {
	api.GroupStatus
	Sick      bool     `json:"sick,omitempty"`
	Down      bool     `json:"down,omitempty"` // as `hactl status` counts it
	Why       struct{} `json:"why,omitzero"`
	Move      struct{} `json:"move,omitzero"`
	Resources struct{} `json:"resources,omitzero"`
}

const (
	lookEvery = 400 * time.Millisecond // at the cluster, for one page
	beatEvery = 2 * time.Second        // so that a page notices that it has lost its node
	writeMost = 10 * time.Second       // for a browser that does not read

	handoverEvery = handoverLasts / 4
)

// live sends the status whenever it has changed.
func (c *Console) live(w http.ResponseWriter, r *http.Request) {
	rc := http.NewResponseController(w)
	w.Header().Set("Content-Type", "text/event-stream")
	_ = rc.SetReadDeadline(time.Time{}) // it lasts longer than any request

	first, _ := c.visitor(r)                      // its end is noticed below
	from, _, _ := net.SplitHostPort(r.RemoteAddr) // a machine that wakes up in another network has left its pages open
	who, browser := api.CallerName(r.Context()), first.Key+" "+from
	if !c.open(who, browser, 1) {
		fmt.Fprint(w, "event: over\ndata: busy\n\n")
		return
	}
	defer c.open(who, browser, -1)
	last, sent, handed := "", time.Time{}, time.Time{}
	for {
		p, err := c.visitor(r)
		if err != nil { // signed out, removed, or too long ago
			fmt.Fprint(w, "event: over\ndata: \n\n")
			return
		}
		if time.Since(handed) >= handoverEvery {
			fmt.Fprintf(w, "event: handover\ndata: %s\n\n", c.handover(p))
			handed = time.Now()
		}
		text := last
		if st, err := c.look(r.Context()); err == nil {
			text = c.draw(st, p)
		}
		if text != last || time.Since(sent) >= beatEvery {
			data := ""
			if text != last {
				data = text
			}
			_ = rc.SetWriteDeadline(time.Now().Add(writeMost))
			if _, err := fmt.Fprintf(w, "data: %s\n\n", data); err != nil || rc.Flush() != nil {
				return
			}
			last, sent = text, time.Now()
		}
		if !clock.Sleep(r.Context(), lookEvery) {
			return
		}
	}
}

// open counts the live pages of a person, and of his browser; false: there are too many.
func (c *Console) open(who, browser string, n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n > 0 && (c.pages[who] >= mostPages || c.pages[browser] >= mostTabs) {
		return false
	}
	for _, of := range []string{who, browser} {
		if c.pages[of] += n; c.pages[of] == 0 {
			delete(c.pages, of)
		}
	}
	return true
}

// look returns the status, which the leader is asked for once for all pages, also if the one that asks is closed.
func (c *Console) look(ctx context.Context) (api.Status, error) {
	c.looking.Lock()
	defer c.looking.Unlock()
	if time.Since(c.seenAt) < lookEvery*3/4 {
		return c.seen, c.fault
	}
	c.seen, c.fault = c.Backend.Status(context.WithoutCancel(ctx))
	c.seenAt = time.Now()
	return c.seen, c.fault
}

// draw makes the text for a page.
func (c *Console) draw(st api.Status, p pass) string {
	text, err := json.Marshal(c.picture(st, p))
	if err != nil {
		return ""
	}
	return string(text)
}

// picture leaves out what changes all the time and says nothing. A new cluster has lists without entries, not null.
func (c *Console) picture(st api.Status, p pass) picture {
	at := st.At
	st.At, st.Nodes = time.Time{}, append([]api.NodeStatus{}, st.Nodes...)
	for i := range st.Nodes {
		st.Nodes[i].LastSeen, st.Nodes[i].Lease = 0, 0
	}
	pic := picture{Status: st, Groups: make([]card, len(st.Groups)), Role: c.role(p), Person: p.Who, Others: c.others()}
	for i, g := range st.Groups {
		_, sick := g.FailingOnOwner()
		pic.Groups[i] = card{GroupStatus: g, Sick: sick, Down: g.IsDown(at)}
	}
	pic.advise()
	return pic
}

// advise says what there is to do, and whether somebody has to do it or the cluster does it automatically.
func (p *picture) advise() {
	for _, n := range p.Nodes {
		if text := n.Remedy(); text != "" {
			p.Todo, p.Act = append(p.Todo, text), true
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
			p.Act = true
		}
		p.Todo = append(p.Todo, w)
	}
}
