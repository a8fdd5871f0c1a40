package main

import (
	"fmt"
	"math"
	"testing"
	"time"

	"hacluster/internal/core/lease"
)

func TestLeaseAgreesWithModel(t *testing.T) { compareWithLease(t, 300) }

// compareWithLease plays random runs of the model and drives package lease alongside. After each step, both
// must agree on the leases, the cleared takeovers and the answered heartbeats.
func compareWithLease(t *testing.T, runs int) {
	before := clockDrift
	clockDrift = 0.005 // the drift that package lease assumes
	defer func() { clockDrift = before }()
	answers := 0
	for seed := range uint64(runs) {
		c := newComparison(seed)
		for step := range 400 {
			c.model.step()
			if c.mismatch != "" {
				t.Fatalf("seed %d, step %d: %s", seed, step, c.mismatch)
			}
		}
		if violation := c.model.checkRecovery(int(seed % (nodeCount + 1))); violation != "" || c.mismatch != "" {
			t.Fatalf("seed %d, after the faults: %s%s", seed, violation, c.mismatch)
		}
		answers += c.answers
	}
	if answers < runs {
		t.Errorf("only %d answers in %d runs", answers, runs)
	}
}

// comparison mirrors the events of the message model to package lease and records any mismatch.
type comparison struct {
	model      *sim
	holders    [nodeCount]*lease.Holder
	voters     [nodeCount]*lease.Voter
	heartbeats map[[2]int]lease.Heartbeat // by node, and by the model's process and sequence number
	answers    int
	mismatch   string
}

func newComparison(seed uint64) *comparison {
	c := &comparison{model: newSim(&rules{entries: 6}, seed), heartbeats: map[[2]int]lease.Heartbeat{}}
	for n := range nodeCount {
		c.start(n)
	}
	c.model.onStart, c.model.onApply, c.model.onHeartbeat, c.model.onDeliver = c.start, c.apply, c.sendHeartbeat, c.deliver
	return c
}

// toTime converts a timestamp of the model.
func (c *comparison) toTime(ms float64) time.Time {
	return time.Unix(1_000_000, 0).Add(time.Duration(ms * float64(time.Millisecond)))
}

func (c *comparison) clockOf(n int) time.Time { return c.toTime(c.model.clock(n)) }

func (c *comparison) start(n int) {
	c.holders[n] = lease.NewHolder(fmt.Sprint(nodeNames[n], c.model.nodes[n].process))
	c.voters[n] = lease.NewVoter(nodeNames[n], longestLease*time.Millisecond, c.toTime(c.model.nodes[n].startedAt))
	c.apply(n)
}

func (c *comparison) apply(n int) {
	v := c.model.view(c.model.nodes[n].applied)
	st := lease.State{Applied: uint64(c.model.nodes[n].applied), Ready: c.model.nodes[n].ready,
		Voters: lease.Voters{Index: uint64(v.votersIndex)}, Takeovers: map[string]uint64{}}
	for o := range nodeCount {
		if inSet(v.voters, o) {
			st.Voters.Names = append(st.Voters.Names, nodeNames[o])
		}
		st.Takeovers[nodeNames[o]] = 0
		if o <= B {
			st.Takeovers[nodeNames[o]] = uint64(v.lostAt[o])
		}
	}
	c.holders[n].Apply(st)
	c.voters[n].Apply(st, c.clockOf(n))
}

// sendHeartbeat creates the real heartbeat and stores it under the model's number, because package lease
// numbers its heartbeats independently.
func (c *comparison) sendHeartbeat(n, _ int, bound float64) {
	c.heartbeats[[2]int{n, c.model.nodes[n].process<<20 | c.model.nodes[n].seq}] =
		c.holders[n].NextHeartbeat(time.Duration(bound)*time.Millisecond, c.clockOf(n))
}

func (c *comparison) deliver(p message) {
	if p.lostAt > 0 {
		c.holders[p.to].Revoke(lease.Refused{Refusal: lease.Refusal{TakeoverIndex: uint64(p.lostAt)}, Witness: p.from == W})
		c.compareHolder(p.to)
		return
	}
	if p.heartbeat != nil {
		key := p.heartbeat.process<<20 | p.heartbeat.seq
		r, _ := c.voters[p.to].Refusal(nodeNames[p.from], c.heartbeats[[2]int{p.from, key}], c.clockOf(p.to))
		if want := c.model.refusal(p); int(r.TakeoverIndex) != want {
			c.mismatch = fmt.Sprintf("%s refuses because of entry %d, in the model %d", nodeNames[p.to], r.TakeoverIndex, want)
		}
		a, ok := c.voters[p.to].HandleHeartbeat(nodeNames[p.from], c.heartbeats[[2]int{p.from, key}], c.clockOf(p.to))
		model := c.modelAnswerTo(p)
		switch {
		case ok && model == nil:
			c.mismatch = fmt.Sprintf("%s answers %s, in the model it does not", nodeNames[p.to], nodeNames[p.from])
		case ok && int(a.Cleared) != model.cleared:
			c.mismatch = fmt.Sprintf("%s has cleared %d, in the model %d", nodeNames[p.to], a.Cleared, model.cleared)
		case ok:
			c.answers++
		}
		return
	}
	h := c.heartbeats[[2]int{p.to, p.answer.process<<20 | p.answer.seq}]
	c.holders[p.to].HandleAnswer(nodeNames[p.from], lease.Answer{Process: h.Process, Number: h.Number,
		Cleared: uint64(p.answer.cleared)}, c.clockOf(p.to))
	c.compareHolder(p.to)
}

// modelAnswerTo returns the model's answer to the heartbeat that was just delivered, or nil if there is none.
func (c *comparison) modelAnswerTo(p message) *answer {
	if len(c.model.inFlight) == 0 {
		return nil
	}
	last := c.model.inFlight[len(c.model.inFlight)-1]
	if last.answer == nil || last.from != p.to || last.to != p.from {
		return nil
	}
	if last.answer.seq != p.heartbeat.seq || last.answer.process != p.heartbeat.process {
		return nil
	}
	return last.answer
}

// compareHolder compares the lease and the cleared takeovers of node n.
func (c *comparison) compareHolder(n int) {
	o, v := &c.model.nodes[n], c.model.view(c.model.nodes[n].applied)
	want := max(quorumValue(o.grantedUntil, v.voters), o.previousLease)
	got := 0.0
	if until := c.holders[n].Until(); !until.IsZero() {
		got = float64(until.Sub(time.Unix(1_000_000, 0))) / float64(time.Millisecond)
	}
	if math.Abs(got-want) > 0.001 {
		c.mismatch = fmt.Sprintf("the lease of %s ends at %.3f, in the model at %.3f", nodeNames[n], got, want)
	}
	for i := 1; i <= len(c.model.committed); i++ {
		since, ok := c.holders[n].Cleared(uint64(i))
		timeDiffers := ok && since.Sub(c.toTime(o.clearedAt[i])).Abs() > time.Microsecond
		if ok != (i <= o.cleared) || timeDiffers {
			c.mismatch = fmt.Sprintf("%s is cleared up to %d: %v since %v, in the model up to %d",
				nodeNames[n], i, ok, since, o.cleared)
		}
	}
}
