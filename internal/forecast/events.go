package forecast

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
)

// Event is something that may happen.
type Event struct {
	Text     string
	After    time.Duration // since the one before
	Kind     EventKind
	Node     string // of a service or a probe: empty is the owner of its group
	Group    string
	Resource string
	Probe    string
	Times    int // a probe: how often it fails
}

// EventKind happens.
type EventKind string

// What can happen, in the words in which it is asked for.
const (
	Dies       EventKind = "dies"    // a node loses its power; a service ends
	Breaks     EventKind = "breaks"  // a service ends, and does not start again
	Hangs      EventKind = "hangs"   // a service does not answer
	Fails      EventKind = "fails"   // a probe
	Returns    EventKind = "returns" // a node, with power and cable
	LosesCable EventKind = "loses its cable"
	Drained    EventKind = "is drained"
	Resumed    EventKind = "is resumed"

	FailsForTest EventKind = "fails for a test" // hactl resource fail --test
)

var (
	ofNodes    = []EventKind{Dies, Returns, LosesCable, Drained, Resumed}
	ofServices = []EventKind{Dies, Breaks, Hangs}
)

// Grammar is how events are written, one a line.
const Grammar = `An event is one of
  NODE dies, returns, loses its cable, is drained or is resumed
  leader dies
  RESOURCE dies, breaks or hangs [on NODE]
  probe RESOURCE/NAME fails [N times] [on NODE]
each with "after 10s" before it, if it happens that long after the one before.`

// usage is the same on one line.
var usage = strings.NewReplacer("An event", "an event", "of\n  ", "of: ", "\n  ", "; ", "\neach",
	"; each").Replace(Grammar)

const (
	maxEvents = 20
	maxAfter  = time.Hour // of all events together: the console plays them in the agent
	maxTimes  = 1000
)

// ParseEvents reads events. Several in one text are separated by commas. The error is an *api.Error that says what is
// understood.
func (c Cluster) ParseEvents(texts []string) ([]Event, error) {
	var out []Event
	var waited time.Duration
	for _, text := range texts {
		for part := range strings.SplitSeq(text, ",") {
			e, err := c.parse(strings.Fields(part))
			if err != nil {
				return nil, err
			}
			if waited += e.After; waited > maxAfter {
				return nil, api.Errorf(api.CodeInvalid, "wait 1h at most, in all", "the events take %s", waited)
			}
			out = append(out, e)
		}
	}
	if len(out) == 0 || len(out) > maxEvents {
		return nil, api.Errorf(api.CodeInvalid, "name 1 to "+strconv.Itoa(maxEvents), "%d events are asked for", len(out))
	}
	return out, nil
}

// refuse says what is wrong with an event, and what is understood.
type refuse func(hint, format string, args ...any) (Event, error)

func (c Cluster) parse(words []string) (e Event, err error) {
	text := strings.Join(words, " ")
	no := func(hint, format string, args ...any) (Event, error) {
		return Event{}, api.Errorf(api.CodeInvalid, hint, "%q: %s", text, fmt.Sprintf(format, args...))
	}
	if len(words) > 1 && words[0] == "after" {
		if e.After, err = time.ParseDuration(words[1]); err != nil || e.After < 0 || e.After > maxAfter {
			return no("use a time like 10s, 1h at most", "%s is no time to wait", words[1])
		}
		words = words[2:]
	}
	kind := ""
	if len(words) > 1 && slices.Contains([]string{"node", "service", "resource", "probe", "the"}, words[0]) {
		kind, words = words[0], words[1:]
	}
	if len(words) < 2 {
		return no(usage, "it is not understood")
	}
	subject, rest := words[0], words[1:]
	e.Text = strings.Join(words, " ")
	if i := len(rest) - 2; i > 0 && rest[i] == "on" {
		e.Node, rest = rest[i+1], rest[:i]
		if _, ok := c.State.Nodes[e.Node]; !ok {
			return no(c.names(), "there is no node %s", e.Node)
		}
	}
	e.Kind = EventKind(strings.Join(rest, " "))
	_, node := c.State.Nodes[subject]
	switch {
	case rest[0] == string(Fails):
		return c.probe(e, subject, rest[1:], no)
	case node && (kind == "" || kind == "node") && e.Node == "":
		e.Node = subject
		switch {
		case !slices.Contains(ofNodes, e.Kind):
			return no("a node "+phrases(ofNodes), "%q is not understood of a node", e.Kind)
		case e.Kind == Drained && c.State.Nodes[subject].Role == cluster.RoleWitness:
			return no("name a member, or write: "+subject+" dies", "a witness owns nothing that could move away")
		}
		return e, nil
	case subject == "leader" && e.Kind == Dies:
		return e, nil
	}
	if e.Group, e.Resource, err = c.resource(subject); err != nil {
		return no(c.names(), "%v", err)
	}
	if !slices.Contains(ofServices, e.Kind) {
		return no("a service "+phrases(ofServices)+", and a probe of it fails", "%q is not understood of a service", e.Kind)
	}
	return e, nil
}

// probe reads the rest of "RESOURCE/NAME fails N times".
func (c Cluster) probe(e Event, subject string, rest []string, no refuse) (Event, error) {
	e.Kind, e.Times = Fails, 1
	counted := len(rest) == 2 && strings.TrimSuffix(rest[1], "s") == "time"
	if counted {
		e.Times, _ = strconv.Atoi(rest[0])
	}
	if len(rest) != 0 && !counted || e.Times < 1 || e.Times > maxTimes {
		return no("a probe fails, or fails 3 times", "%q is not understood", strings.Join(rest, " "))
	}
	i := strings.LastIndex(subject, "/")
	if i < 0 {
		return no(c.names(), "%s is no probe: write RESOURCE/NAME", subject)
	}
	var err error
	if e.Group, e.Resource, err = c.resource(subject[:i]); err != nil {
		return no(c.names(), "%v", err)
	}
	e.Probe = subject[i+1:]
	known := c.probes(e.Group, e.Resource)
	if !slices.Contains(known, e.Probe) {
		return no("its probes are: "+strings.Join(known, ", "), "resource %s has no probe %s", e.Resource, e.Probe)
	}
	return e, nil
}

// phrases lists what is understood.
func phrases(all []EventKind) string {
	words := make([]string, len(all))
	for i, w := range all {
		words[i] = string(w)
	}
	return strings.Join(words[:len(words)-1], ", ") + " or " + words[len(words)-1]
}

// resource finds a resource by its name, or as GROUP/RESOURCE.
func (c Cluster) resource(name string) (group, resource string, err error) {
	var in []string
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.Name == name || g.Name+"/"+r.Name == name {
				in, resource = append(in, g.Name), r.Name
			}
		}
	}
	switch len(in) {
	case 0:
		return "", "", fmt.Errorf("there is no node or resource %s", name)
	case 1:
		return in[0], resource, nil
	}
	return "", "", fmt.Errorf("several groups have a resource %s: write %s/%s", name, in[0], resource)
}

func (c Cluster) probes(group, resource string) (names []string) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			for _, p := range r.Probes {
				if g.Name == group && r.Name == resource {
					names = append(names, p.Name)
				}
			}
		}
	}
	return names
}

// names lists what events can be about.
func (c Cluster) names() string {
	var resources []string
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			resources = append(resources, g.Name+"/"+r.Name)
		}
	}
	const most = 10
	if len(resources) > most {
		resources = append(resources[:most], "...")
	}
	return "the nodes are " + strings.Join(slices.Sorted(maps.Keys(c.State.Nodes)), ", ") + "; the resources are " +
		strings.Join(resources, ", ")
}

// happen lets an event happen now.
func (w *world) happen(e Event) {
	w.tell(e.Text, "")
	w.touched = true
	if e.Resource != "" {
		if e.Node == "" {
			e.Node = w.truth.Groups[e.Group].Owner
		}
		w.befall(e)
		return
	}
	n := w.nodes[e.Node]
	if n == nil { // the leader
		if n = w.leader; n == nil {
			w.tell("there is no leader", "")
			return
		}
	}
	admin := cluster.Proposal{
		Command: cluster.SetNodeAdmin{Node: n.name, Admin: cluster.AdminUp},
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Text: "an administrator: " + e.Text},
	}
	switch e.Kind {
	case Dies:
		n.die()
	case Returns:
		n.back()
	case LosesCable:
		n.cut = true
		n.plugged()
		w.disturbed()
	case Drained:
		admin.Command = cluster.SetNodeAdmin{Node: n.name, Admin: cluster.AdminDrain}
		w.order(admin)
	case Resumed:
		w.order(admin)
	}
}

// befall lets something happen to a service.
func (w *world) befall(e Event) {
	n := w.nodes[e.Node]
	var t *thing
	if n != nil && n.up {
		t = n.of[key{e.Group, e.Resource}]
	}
	if t == nil || !t.on {
		w.tell(fmt.Sprintf("nothing changes: %s does not run on %s", e.Resource, e.Node), "")
		return
	}
	switch e.Kind {
	case Dies, Breaks:
		t.off()
		t.ended, t.broken = "its process has ended", e.Kind == Breaks
		t.changed()
	case Hangs:
		t.hangs = true
		if !slices.ContainsFunc(t.c.Probes, health.Spec.DetectsHang) {
			w.tell("nothing detects that",
				"no probe of "+e.Resource+" asks the service itself: add one of type http, ajp or script")
		}
	case Fails:
		for i, p := range t.c.Probes {
			if p.Name == e.Probe {
				t.fails[i] = e.Times
			}
		}
	case FailsForTest:
		if w.leader == nil {
			return
		}
		c, refusal := scheduler.PlanInjectedFailure(w.truth, w.leader.lead.View(w.truth, w.leader.known(), w.clock()), w.clock(), e.Group,
			e.Resource, e.Node)
		if refusal != nil {
			w.tell(refusal.Why, refusal.Hint)
			return
		}
		w.order(c)
	}
	t.watch()
}
