package console

import (
	"cmp"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/explain"
)

// browserTimeFormat returns the format for times within sentences. The query parameter utc_offset holds the offset of
// the browser's time zone in minutes. The default is UTC.
func browserTimeFormat(r *http.Request) catalog.TimeFormat {
	minutes, _ := strconv.Atoi(r.URL.Query().Get("utc_offset"))
	zone := time.FixedZone("", minutes*60)
	// The offset is displayed, because daylight saving time may have changed since then.
	layout := "Jan 2, 15:04:05 (UTC-07:00)"
	if minutes == 0 {
		layout = "Jan 2, 15:04:05 UTC"
	}
	return func(t time.Time) string { return t.In(zone).Format(layout) }
}

// groupDetails is what the page of a group shows in addition to the status.
type groupDetails struct {
	explain.Explanation
	Move      *api.Move            `json:"move,omitempty"` // the latest change of owner
	Resources []api.ResourceStatus `json:"resources"`
	Uptime    *incident.Uptime     `json:"uptime,omitempty"`
}

// handleWhy is the equivalent of `hactl why`. It adds the group's latest move.
func (c *Console) handleWhy(r *http.Request) (any, error) {
	st, err := c.cfg.Backend.Status(r.Context())
	if err != nil {
		return nil, err
	}
	g, err := st.FindGroup(r.PathValue("group"))
	if err != nil {
		return nil, err
	}
	events, _, err := c.cfg.Backend.Events(r.Context(), 0)
	explanation := explain.Group(st, events, g, browserTimeFormat(r))
	return groupDetails{Explanation: explanation, Move: g.Move, Resources: g.Resources, Uptime: g.Uptime}, err
}

// eventRow is one row of the event table.
type eventRow struct {
	Seq      uint64           `json:"seq"`
	Time     time.Time        `json:"time"`
	Severity catalog.Severity `json:"severity"`
	Code     string           `json:"code"`
	// Transition is set if Code is the code of an incident.
	Transition incident.Transition `json:"transition,omitempty"`
	Group      string              `json:"group,omitempty"`
	Resource   string              `json:"resource,omitempty"`
	Nodes      []string            `json:"nodes,omitempty"`       // for a change of owner, the previous owner comes first
	AffectsAll bool                `json:"affects_all,omitempty"` // see api.AffectsWholeCluster
	User       string              `json:"user,omitempty"`        // who requested it
	Text       string              `json:"text"`
	Details    []string            `json:"details,omitempty"`
	Files      []diagnosticsFile   `json:"files,omitempty"`
	Duration   time.Duration       `json:"duration_ns,omitempty"`
}

// diagnosticsFile identifies a file for GET /v1/nodes/{node}/diagnostics/{file}.
type diagnosticsFile struct {
	Node string `json:"node"`
	Name string `json:"name"`
}

// handleEvents is the equivalent of `hactl events --long`. It lists the latest event first.
func (c *Console) handleEvents(r *http.Request) (any, error) {
	events, _, err := c.cfg.Backend.Events(r.Context(), 0)
	if err != nil {
		return nil, err
	}
	rows, formatTime := []eventRow{}, browserTimeFormat(r)
	for i, e := range slices.Backward(events) {
		if !isRedundant(e, events[i+1:]) {
			rows = append(rows, newEventRow(e, formatTime))
		}
	}
	return rows, nil
}

// isRedundant reports whether an event adds nothing to the other events.
func isRedundant(e cluster.Event, later []cluster.Event) bool {
	isAlert := e.Incident != nil && e.Incident.Transition == incident.Alerted
	isEmptyDrain := e.Reason.Message.Code == catalog.ConnectionsDrained && e.Reason.Message.Args["total"] == "0"
	return isAlert || isEmptyDrain || api.IsCompletedRelease(e, later)
}

func newEventRow(e cluster.Event, formatTime catalog.TimeFormat) eventRow {
	e = api.DescribeEvent(e, formatTime)
	message := e.Reason.Message
	row := eventRow{Seq: e.Seq, Time: e.Time, Severity: api.EventSeverity(e), Code: api.EventCode(e), Group: e.Group,
		Resource: message.Args["resource"], AffectsAll: api.AffectsWholeCluster(e), Text: message.Sentence(formatTime)}
	for _, node := range []string{e.From, e.To, e.Node} {
		if node != "" && !slices.Contains(row.Nodes, node) {
			row.Nodes = append(row.Nodes, node)
		}
	}
	row.Duration = e.Took.Total
	if e.Incident != nil {
		in := e.Incident.Incident.Describe(e.Time, formatTime)
		row.Transition, row.Details = e.Incident.Transition, []string{"Cause: " + in.Cause}
		row.Resource = cmp.Or(in.Subject.Resource, in.CauseMessage.Args["resource"])
	}
	for _, evidence := range e.Reason.Evidence {
		switch evidence.Code {
		case catalog.RequestedBy:
			row.User = evidence.Args["user"]
		case catalog.DiagnosticsFile:
			name := path.Base(strings.ReplaceAll(evidence.Args["file"], `\`, "/")) // The node may run Windows.
			row.Files = append(row.Files, diagnosticsFile{Node: evidence.Args["node"], Name: name})
		default:
			row.Details = append(row.Details, evidence.Sentence(formatTime))
		}
	}
	for _, rejected := range e.Reason.Rejected {
		if rejected.Why.Code != catalog.NodeIsWitness {
			row.Details = append(row.Details, "Not chosen: "+rejected.Node+", because "+rejected.Why.Format(formatTime)+".")
		}
	}
	return row
}

// codeEntry is the general description of a kind of incident. Names in capitals, such as NODE, are placeholders.
type codeEntry struct {
	Code         catalog.Code     `json:"code"`
	Severity     catalog.Severity `json:"severity"`
	Category     catalog.Category `json:"category"`
	Summary      string           `json:"summary"`
	Description  string           `json:"description"`
	Cause        string           `json:"cause"`
	Remedy       string           `json:"remedy"`
	Notification string           `json:"notification"`
}

// handleCodes is the equivalent of `hactl explain`.
func handleCodes(*http.Request) (any, error) {
	var entries []codeEntry
	for _, k := range catalog.Kinds() {
		wording := k.Describe(nil, catalog.Message{}, nil)
		entries = append(entries, codeEntry{Code: k.Code, Severity: k.Severity, Category: k.Category, Summary: wording.Summary,
			Description: k.Description, Cause: wording.Cause, Remedy: wording.Remedy, Notification: k.DescribeNotification()})
	}
	return entries, nil
}
