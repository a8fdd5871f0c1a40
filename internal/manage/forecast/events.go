package forecast

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

// Event is a hypothetical failure or administrative action.
type Event struct {
	Text     string
	After    time.Duration // delay after the previous event
	Kind     EventKind
	Node     string // if empty, the owner of Group, or the leader if there is no Group either
	Group    string
	Resource string
	Probe    string
	Times    int // how many checks of the probe fail
}

// EventKind says what happens in an Event.
type EventKind string

// The values are the phrases that users write.
const (
	EventDies       EventKind = "dies"           // a node loses power, or a service crashes
	EventBreaks     EventKind = "breaks"         // a service crashes and cannot be started again
	EventHangs      EventKind = "hangs"          // the whole process of a service stops responding
	EventStalls     EventKind = "stalls"         // a JVM lives, but all of its request threads wait for something
	EventErrors     EventKind = "returns errors" // a service responds with errors on one node, also after a restart
	EventFails      EventKind = "fails"          // a probe fails
	EventReturns    EventKind = "returns"        // a node gets its power and its network back
	EventLosesCable EventKind = "loses its cable"
	EventDrained    EventKind = "is drained"
	EventResumed    EventKind = "is resumed"

	EventFailsForTest EventKind = "fails for a test" // hactl resource fail --test
	eventMoves        EventKind = "moves"            // hactl switchover
)

var (
	nodeEventKinds    = []EventKind{EventDies, EventReturns, EventLosesCable, EventDrained, EventResumed}
	serviceEventKinds = []EventKind{EventDies, EventBreaks, EventHangs, EventStalls, EventErrors}
)

// Grammar describes the syntax of events for help texts.
const Grammar = `An event has one of these forms:
  NODE dies, returns, loses its cable, is drained or is resumed
  leader dies
  RESOURCE dies, breaks, hangs, stalls or returns errors [on NODE]
  probe RESOURCE/NAME fails [N times] [on NODE]
To delay an event after the previous one, start it with "after 10s".`

// usage is the hint for an event that does not match Grammar.
const usage = `write an event as "NODE dies", "RESOURCE dies [on NODE]" or "probe RESOURCE/NAME fails". ` +
	"Run `hactl simulate --help` for all forms"

const (
	maxEvents        = 20
	maxTotalDelay    = time.Hour // limits the sum of all delays, because the console runs forecasts inside the agent
	maxProbeFailures = 1000
)

// ParseEvents parses events according to Grammar. One text may hold several events, separated by commas. The
// error is an *api.Error whose hint describes the valid input.
func (c Cluster) ParseEvents(texts []string) ([]Event, error) {
	var out []Event
	var waited time.Duration
	for _, text := range texts {
		for part := range strings.SplitSeq(text, ",") {
			e, err := c.parseEvent(strings.Fields(part))
			if err != nil {
				return nil, err
			}
			waited += e.After
			if waited > maxTotalDelay {
				return nil, api.Errorf(api.CodeInvalid, "reduce the total delay to 1h or less",
					"the delays of the events add up to %s", waited)
			}
			out = append(out, e)
		}
	}
	if len(out) == 0 || len(out) > maxEvents {
		return nil, api.Errorf(api.CodeInvalid, fmt.Sprintf("specify between 1 and %d events", maxEvents),
			"cannot simulate %d events", len(out))
	}
	return out, nil
}

// rejectFunc builds the error for an invalid event. hint describes the valid input.
type rejectFunc func(hint, format string, args ...any) (Event, error)

// parseEvent parses the words of one event: [after DURATION] [QUALIFIER] SUBJECT PHRASE [on NODE].
func (c Cluster) parseEvent(words []string) (e Event, err error) {
	text := strings.Join(words, " ")
	reject := func(hint, format string, args ...any) (Event, error) {
		return Event{}, api.Errorf(api.CodeInvalid, hint, "invalid event %q: %s", text, fmt.Sprintf(format, args...))
	}
	if len(words) > 1 && words[0] == "after" {
		e.After, err = time.ParseDuration(words[1])
		if err != nil || e.After < 0 || e.After > maxTotalDelay {
			return reject("use a duration such as 10s, up to 1h", "%q is not a valid delay", words[1])
		}
		words = words[2:]
	}
	qualifier := ""
	if len(words) > 1 && slices.Contains([]string{"node", "service", "resource", "probe", "the"}, words[0]) {
		qualifier, words = words[0], words[1:]
	}
	if len(words) < 2 {
		return reject(usage, "it needs a subject and a verb")
	}
	subject, rest := words[0], words[1:]
	e.Text = strings.Join(words, " ")
	if i := len(rest) - 2; i > 0 && rest[i] == "on" {
		e.Node, rest = rest[i+1], rest[:i]
		if _, ok := c.State.Nodes[e.Node]; !ok {
			return reject(c.namesHint(), "node %s does not exist", e.Node)
		}
	}
	e.Kind = EventKind(strings.Join(rest, " "))
	_, isNodeName := c.State.Nodes[subject]
	mayBeNode := (qualifier == "" || qualifier == "node") && e.Node == ""
	switch {
	case rest[0] == string(EventFails):
		return c.parseProbeFailure(e, subject, rest[1:], reject)
	case isNodeName && mayBeNode:
		e.Node = subject
		switch {
		case !slices.Contains(nodeEventKinds, e.Kind):
			return reject("after the name of a node, write "+listKinds(nodeEventKinds), "%q does not apply to a node", e.Kind)
		case e.Kind == EventDrained && c.State.Nodes[subject].Role == cluster.RoleWitness:
			return reject(fmt.Sprintf("choose a node that is not a witness, or simulate %q", subject+" dies"),
				"a witness runs no groups, so it cannot be drained")
		}
		return e, nil
	case subject == "leader" && e.Kind == EventDies:
		return e, nil
	}
	if e.Group, e.Resource, err = c.findResource(subject); err != nil {
		return reject(c.namesHint(), "%v", err)
	}
	if !slices.Contains(serviceEventKinds, e.Kind) {
		return reject("after the name of a resource, write "+listKinds(serviceEventKinds),
			"%q does not apply to a resource", e.Kind)
	}
	return e, nil
}

// parseProbeFailure completes e from "RESOURCE/NAME fails N times". rest holds the words after "fails".
func (c Cluster) parseProbeFailure(e Event, subject string, rest []string, reject rejectFunc) (Event, error) {
	e.Kind = EventFails
	e.Times = 1
	counted := len(rest) == 2 && strings.TrimSuffix(rest[1], "s") == "time"
	if counted {
		e.Times, _ = strconv.Atoi(rest[0])
	}
	malformed := len(rest) != 0 && !counted
	if malformed || e.Times < 1 || e.Times > maxProbeFailures {
		return reject(`write "fails", or a count such as "fails 3 times"`, "%q is not a valid number of failures",
			strings.Join(rest, " "))
	}
	resource, probe, found := strings.CutLast(subject, "/")
	if !found {
		return reject(c.namesHint(), "%q does not have the form RESOURCE/NAME", subject)
	}
	var err error
	if e.Group, e.Resource, err = c.findResource(resource); err != nil {
		return reject(c.namesHint(), "%v", err)
	}
	e.Probe = probe
	known := c.probeNames(e.Group, e.Resource)
	if !slices.Contains(known, e.Probe) {
		return reject("use one of these probes: "+strings.Join(known, ", "), "resource %s has no probe %s", e.Resource, e.Probe)
	}
	return e, nil
}

// listKinds formats event kinds as "a, b or c".
func listKinds(all []EventKind) string {
	words := make([]string, len(all))
	for i, kind := range all {
		words[i] = string(kind)
	}
	return strings.Join(words[:len(words)-1], ", ") + " or " + words[len(words)-1]
}

// findResource looks up a resource by its name or as GROUP/RESOURCE.
func (c Cluster) findResource(name string) (group, resource string, err error) {
	var groups []string
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.Name == name || g.Name+"/"+r.Name == name {
				groups, resource = append(groups, g.Name), r.Name
			}
		}
	}
	switch len(groups) {
	case 0:
		return "", "", fmt.Errorf("no node or resource is named %q", name)
	case 1:
		return groups[0], resource, nil
	}
	return "", "", fmt.Errorf("several groups have a resource %s, so add the group, as in %s/%s", name, groups[0], resource)
}

func (c Cluster) probeNames(group, resource string) (names []string) {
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

// namesHint lists the nodes and resources that events can refer to.
func (c Cluster) namesHint() string {
	var resources []string
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			resources = append(resources, g.Name+"/"+r.Name)
		}
	}
	const maxListed = 10
	if len(resources) > maxListed {
		resources = append(resources[:maxListed], "...")
	}
	return "the nodes are " + strings.Join(slices.Sorted(maps.Keys(c.State.Nodes)), ", ") + ". The resources are " +
		strings.Join(resources, ", ")
}

// inject applies an event at the current simulated time.
func (sim *simulation) inject(e Event) {
	sim.addStep(catalog.New(catalog.ForecastEvent, "event", e.Text), catalog.Message{})
	sim.timeline.dirty = true
	if e.Resource != "" {
		if e.Node == "" {
			e.Node = sim.committed.Groups[e.Group].Owner
		}
		sim.injectResourceEvent(e)
		return
	}
	n := sim.nodes[e.Node]
	if n == nil { // The event is about the leader.
		n = sim.leader
		if n == nil {
			sim.addStep(catalog.New(catalog.ForecastNoLeader), catalog.Message{})
			return
		}
	}
	admin := cluster.Proposal{
		Command: cluster.SetNodeAdmin{Node: n.name, Admin: cluster.AdminUp},
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Message: catalog.New(catalog.NodeResumeRequested, "node", n.name)},
	}
	switch e.Kind {
	case EventDies:
		n.powerOff()
	case EventReturns:
		n.restore()
	case EventLosesCable:
		n.unplugged = true
		n.notifyCarrierChange()
		sim.updateLeadership()
	case EventDrained:
		admin.Command = cluster.SetNodeAdmin{Node: n.name, Admin: cluster.AdminDrain}
		admin.Reason.Message = catalog.New(catalog.NodeDrainRequested, "node", n.name)
		sim.submit(admin)
	case eventMoves:
		view := n.agent.scheduler.View(sim.committed, n.schedulerInput(), sim.clock())
		move, refusal := scheduler.PlanMove(sim.committed.Policy, sim.committed, view, sim.clock(), e.Group, "")
		if refusal == nil && move.Command != nil {
			sim.submit(move)
		}
	case EventResumed:
		sim.submit(admin)
	}
}

// injectResourceEvent applies an event that concerns a resource or one of its probes.
func (sim *simulation) injectResourceEvent(e Event) {
	n := sim.nodes[e.Node]
	var r *resource
	if n != nil && n.up {
		r = n.byKey[key{e.Group, e.Resource}]
	}
	if r == nil || !r.actual.running {
		sim.addStep(catalog.New(catalog.ForecastNotRunning, "resource", e.Resource, "node", e.Node), catalog.Message{})
		return
	}
	switch e.Kind {
	case EventDies, EventBreaks:
		r.terminate()
		r.actual.exitReason = "the process was killed"
		r.actual.broken = e.Kind == EventBreaks
		r.notifyChange()
	case EventHangs, EventStalls:
		r.actual.hangs, r.actual.threadsWait = true, e.Kind == EventStalls
		if !slices.ContainsFunc(r.cfg.Probes, health.Spec.DetectsHang) {
			sim.addStep(catalog.New(catalog.ForecastHangUndetected),
				catalog.New(catalog.ForecastNoHangProbe, "resource", e.Resource))
		}
	case EventErrors:
		r.actual.wrongResponses = true
	case EventFails:
		for i, p := range r.cfg.Probes {
			if p.Name == e.Probe {
				r.actual.failingChecks[i] = e.Times
			}
		}
	case EventFailsForTest:
		if sim.leader == nil {
			return
		}
		view := sim.leader.agent.scheduler.View(sim.committed, sim.leader.schedulerInput(), sim.clock())
		c, refusal := scheduler.PlanInjectedFailure(sim.committed, view, sim.clock(), e.Group, e.Resource, e.Node)
		if refusal != nil {
			sim.addStep(refusal.Why, catalog.Message{})
			return
		}
		sim.submit(c)
	}
	for i, probe := range r.cfg.Probes {
		r.scheduleProbe(i, probe.Interval/2) // This is the average wait for the next regular check.
	}
}
