package main

import (
	"fmt"
	"math"
	"testing"
	"time"

	"hacluster/internal/lease"
)

// TestTheSearchEndsAsItMust is `go run ./test/model`. It finds the same each time: Go repeats it when the model or
// package lease has changed.
func TestTheSearchEndsAsItMust(t *testing.T) {
	if testing.Short() {
		t.Skip("the long run has it")
	}
	for _, c := range checks() {
		if c.deep {
			continue
		}
		if text, well := c.told(1, 10*time.Second, false); !well {
			t.Error(text)
		} else {
			t.Log(text)
		}
	}
}

// TestTheCodeAgreesWithTheModel plays the model's random runs with package lease beside it: after each step every
// node of both has the same lease, was cleared of the same, and has answered the same heartbeats.
func TestTheCodeAgreesWithTheModel(t *testing.T) {
	before := drifting
	drifting = 0.005 // as the code assumes
	defer func() { drifting = before }()
	runs := 3000
	if testing.Short() {
		runs = 300
	}
	answers := 0
	for seed := range uint64(runs) {
		c := newCompared(seed)
		for step := range 400 {
			if c.step(); c.fault != "" {
				t.Fatalf("seed %d, step %d: %s", seed, step, c.fault)
			}
		}
		if why := c.heal(int(seed % (nodes + 1))); why != "" || c.fault != "" {
			t.Fatalf("seed %d, after the faults: %s%s", seed, why, c.fault)
		}
		answers += c.answers
	}
	if answers < runs {
		t.Errorf("only %d answers in %d runs", answers, runs)
	}
}

// compared is the model with the code beside it.
type compared struct {
	*sim
	holders [nodes]*lease.Holder
	voters  [nodes]*lease.Voter
	beats   map[[2]int]lease.Heartbeat // by node and number in the model
	answers int
	fault   string
}

func newCompared(seed uint64) *compared {
	c := &compared{sim: newSim(&rules{entries: 6}, seed), beats: map[[2]int]lease.Heartbeat{}}
	for n := range nodes {
		c.begin(n)
	}
	c.started, c.applied, c.beaten, c.delivered = c.begin, c.apply, c.beat, c.deliver
	return c
}

// at is the clock of a node.
func (c *compared) at(ms float64) time.Time {
	return time.Unix(1_000_000, 0).Add(time.Duration(ms * float64(time.Millisecond)))
}

func (c *compared) clockOf(n int) time.Time { return c.at(c.clock(n)) }

func (c *compared) begin(n int) {
	c.holders[n] = lease.NewHolder(fmt.Sprint(names[n], c.nodes[n].process))
	c.voters[n] = lease.NewVoter(names[n], longest*time.Millisecond, c.at(c.nodes[n].began))
	c.apply(n)
}

func (c *compared) apply(n int) {
	v := c.view(c.nodes[n].applied)
	st := lease.State{Applied: uint64(c.nodes[n].applied), Ready: c.nodes[n].ready,
		Voters: lease.Voters{Index: uint64(v.setAt)}, Takeovers: map[string]uint64{}}
	for o := range nodes {
		if has(v.set, o) {
			st.Voters.Names = append(st.Voters.Names, names[o])
		}
		st.Takeovers[names[o]] = 0
		if o <= B {
			st.Takeovers[names[o]] = uint64(v.lost[o])
		}
	}
	c.holders[n].Apply(st)
	c.voters[n].Apply(st, c.clockOf(n))
}

// beat has the code number its heartbeats as it likes; the model's parcel names the model's number.
func (c *compared) beat(n, _ int, bound float64) {
	c.beats[[2]int{n, c.sim.nodes[n].process<<20 | c.sim.nodes[n].seq}] =
		c.holders[n].NextHeartbeat(time.Duration(bound)*time.Millisecond, c.clockOf(n))
}

func (c *compared) deliver(p parcel) {
	if p.lost > 0 {
		c.holders[p.to].Revoke(lease.Refused{Refusal: lease.Refusal{TakeoverIndex: uint64(p.lost)}, Witness: p.from == W})
		c.same(p.to)
		return
	}
	if p.beat != nil {
		key := p.beat.process<<20 | p.beat.seq
		r, _ := c.voters[p.to].Refusal(names[p.from], c.beats[[2]int{p.from, key}], c.clockOf(p.to))
		if want := c.refusal(p); int(r.TakeoverIndex) != want {
			c.fault = fmt.Sprintf("%s refuses because of entry %d, in the model %d", names[p.to], r.TakeoverIndex, want)
		}
		a, ok := c.voters[p.to].HandleHeartbeat(names[p.from], c.beats[[2]int{p.from, key}], c.clockOf(p.to))
		var model *answer // the newest parcel is the answer, if there is one
		if n := len(c.parcels); n > 0 && c.parcels[n-1].answer != nil &&
			c.parcels[n-1].from == p.to && c.parcels[n-1].to == p.from &&
			c.parcels[n-1].answer.seq == p.beat.seq && c.parcels[n-1].answer.process == p.beat.process {
			model = c.parcels[n-1].answer
		}
		switch {
		case ok && model == nil:
			c.fault = fmt.Sprintf("%s answers %s, in the model it does not", names[p.to], names[p.from])
		case ok && int(a.Cleared) != model.over:
			c.fault = fmt.Sprintf("%s has cleared %d, in the model %d", names[p.to], a.Cleared, model.over)
		case ok:
			c.answers++
		}
		return
	}
	h := c.beats[[2]int{p.to, p.answer.process<<20 | p.answer.seq}]
	c.holders[p.to].HandleAnswer(names[p.from], lease.Answer{Process: h.Process, Number: h.Number,
		Cleared: uint64(p.answer.over)}, c.clockOf(p.to))
	c.same(p.to)
}

// same compares what a node may do.
func (c *compared) same(n int) {
	o, v := &c.nodes[n], c.view(c.nodes[n].applied)
	want := max(majority(o.right, v.set), o.before)
	got := 0.0
	if until := c.holders[n].Until(); !until.IsZero() {
		got = float64(until.Sub(time.Unix(1_000_000, 0))) / float64(time.Millisecond)
	}
	if math.Abs(got-want) > 0.001 {
		c.fault = fmt.Sprintf("the lease of %s ends at %.3f, in the model at %.3f", names[n], got, want)
	}
	for i := 1; i <= len(c.committed); i++ {
		since, ok := c.holders[n].Cleared(uint64(i))
		if ok != (i <= o.cleared) || ok && since.Sub(c.at(o.known[i])).Abs() > time.Microsecond {
			c.fault = fmt.Sprintf("%s is cleared up to %d: %v since %v, in the model up to %d",
				names[n], i, ok, since, o.cleared)
		}
	}
}
