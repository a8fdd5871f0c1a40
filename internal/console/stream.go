package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/catalog"
	"hacluster/internal/clock"
	"hacluster/internal/incident"
	"hacluster/internal/localsock"
)

// pageState is the JSON document that the status stream sends. It extends api.Status and overrides its
// groups.
type pageState struct {
	api.Status
	Groups        []groupCard    `json:"groups"`
	Role          localsock.Role `json:"role"`   // role of Person
	Person        string         `json:"person"` // who is signed in
	Others        []string       `json:"others"` // console URLs of the other members
	Todo          []string       `json:"todo"`
	NeedsOperator bool           `json:"act"` // whether an item of Todo requires action
}

// groupCard is what the overview shows of a group. There may be a thousand groups, so the empty structs
// suppress the large fields of api.GroupStatus in the JSON. The page of a group fetches those separately.
type groupCard struct {
	api.GroupStatus
	Why        struct{} `json:"why,omitzero"`
	Move       struct{} `json:"move,omitzero"`
	LastOutage struct{} `json:"last_outage,omitzero"`
	Resources  struct{} `json:"resources,omitzero"`
}

const (
	pollInterval      = 400 * time.Millisecond
	keepAliveInterval = 2 * time.Second  // lets a page detect that it has lost its node
	writeTimeout      = 10 * time.Second // drops a browser that has stopped reading

	handoverInterval = handoverTTL / 4
)

// streamStatus sends server-sent events until the client disconnects or its session ends: the status whenever
// it changes, empty keep-alive messages in between, and periodically a fresh handover token.
func (c *Console) streamStatus(w http.ResponseWriter, r *http.Request) {
	rc := http.NewResponseController(w)
	w.Header().Set("Content-Type", "text/event-stream")
	_ = rc.SetReadDeadline(time.Time{}) // The stream outlasts the server's read timeout.

	first, _ := c.authenticateSession(r) // The loop below handles an invalid session.
	// A laptop that wakes up in another network has left its old streams open.
	from, _, _ := net.SplitHostPort(r.RemoteAddr)
	who, browser := api.CallerName(r.Context()), first.KeyDigest+" "+from
	if !c.acquireStream(who, browser) {
		fmt.Fprint(w, "event: over\ndata: busy\n\n")
		return
	}
	defer c.releaseStream(who, browser)
	last := ""
	var sentAt, handoverAt time.Time
	for {
		p, err := c.authenticateSession(r)
		if err != nil { // The person signed out or was removed, or the session expired.
			fmt.Fprint(w, "event: over\ndata: \n\n")
			return
		}
		if time.Since(handoverAt) >= handoverInterval {
			fmt.Fprintf(w, "event: handover\ndata: %s\n\n", c.issueHandover(p))
			handoverAt = time.Now()
		}
		text := last
		if st, err := c.cachedStatus(r.Context()); err == nil {
			text = c.encodePageState(st, p)
		}
		if text != last || time.Since(sentAt) >= keepAliveInterval {
			data := ""
			if text != last {
				data = text
			}
			_ = rc.SetWriteDeadline(time.Now().Add(writeTimeout))
			if _, err := fmt.Fprintf(w, "data: %s\n\n", data); err != nil {
				return
			}
			if err := rc.Flush(); err != nil {
				return
			}
			last, sentAt = text, time.Now()
		}
		if !clock.Sleep(r.Context(), pollInterval) {
			return
		}
	}
}

// acquireStream counts a new stream for a person and a browser. It returns false if either has reached its
// limit.
func (c *Console) acquireStream(user, browser string) bool {
	c.streamsMu.Lock()
	defer c.streamsMu.Unlock()
	if c.streams[user] >= maxStreamsPerPerson || c.streams[browser] >= maxStreamsPerBrowser {
		return false
	}
	c.streams[user]++
	c.streams[browser]++
	return true
}

// releaseStream undoes a successful acquireStream.
func (c *Console) releaseStream(user, browser string) {
	c.streamsMu.Lock()
	defer c.streamsMu.Unlock()
	for _, key := range []string{user, browser} {
		c.streams[key]--
		if c.streams[key] == 0 {
			delete(c.streams, key)
		}
	}
}

// cachedStatus returns the status, querying the leader once for all streams. The query ignores the
// cancellation of ctx, because the other streams share its result.
func (c *Console) cachedStatus(ctx context.Context) (api.Status, error) {
	c.statusMu.Lock()
	defer c.statusMu.Unlock()
	if time.Since(c.statusAt) < pollInterval*3/4 {
		return c.status, c.statusErr
	}
	c.status, c.statusErr = c.cfg.Backend.Status(context.WithoutCancel(ctx))
	c.statusAt = time.Now()
	return c.status, c.statusErr
}

// encodePageState returns the pageState as JSON, or "" if it cannot be encoded.
func (c *Console) encodePageState(st api.Status, p token) string {
	text, err := json.Marshal(api.WithTexts(c.buildPageState(st, p)))
	if err != nil {
		return ""
	}
	return string(text)
}

// buildPageState converts a status for display. It clears the times that change constantly, so that an idle
// cluster causes no updates. Nodes and Groups are never nil, because the pages expect arrays.
func (c *Console) buildPageState(st api.Status, p token) pageState {
	st.At = time.Time{}
	st.Nodes = append([]api.NodeStatus{}, st.Nodes...)
	for i := range st.Nodes {
		st.Nodes[i].LastSeen, st.Nodes[i].Lease = 0, 0
	}
	st.Incidents = slices.Clone(st.Incidents)
	for i := range st.Incidents {
		st.Incidents[i].Downtime = 0
	}
	page := pageState{
		Status: st,
		Groups: make([]groupCard, len(st.Groups)),
		Role:   c.tokens.currentRole(p),
		Person: p.Who,
		Others: c.peerURLs(),
	}
	for i, g := range st.Groups {
		page.Groups[i] = groupCard{GroupStatus: g}
	}
	page.addAdvice()
	return page
}

// addAdvice fills in Todo, and sets NeedsOperator unless the cluster resolves all items by itself.
func (p *pageState) addAdvice() {
	for _, in := range p.Incidents {
		p.Todo = append(p.Todo, catalog.Sentence(in.Summary)+" "+in.Cause+" "+in.Remedy)
		p.NeedsOperator = p.NeedsOperator || needsOperator(in)
	}
	for _, n := range p.Nodes {
		for _, note := range n.Notes {
			p.Todo = append(p.Todo, note.Explain(nil))
			p.NeedsOperator = true
		}
	}
	for _, m := range p.Maintenance {
		p.Todo = append(p.Todo, api.MaintenanceNote(m).Explain(nil))
	}
}

// needsOperator reports whether an incident is unlikely to end by itself. The cluster waits for a standby that is
// starting, and restarts a hung service after hung_timeout.
func needsOperator(in incident.Description) bool {
	isStarting := in.Code == catalog.NoStandby && in.CauseMessage.Contains(catalog.NodeResourceNotReady)
	isHung := in.CauseCode == catalog.CauseResourceHung
	return in.Severity != catalog.Info && !isStarting && !isHung
}
