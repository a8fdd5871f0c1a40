package sim

import (
	"reflect"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/scheduler"
)

// The checks in this file repeat each decision and each command without the history and the explanations. If every step
// has the same result, a cluster without them would make the same placements. See Options.CompareBlanked.

// blanked returns a deep copy without events, incidents and reasons, in which all messages are equal. Whether there is a
// message still shows, as with an error.
func blanked[T any](value T) T {
	blank(reflect.ValueOf(&value).Elem())
	return value
}

// blank changes v, but nothing to which v refers.
func blank(v reflect.Value) {
	switch x := v.Addr().Interface().(type) {
	case *[]cluster.Event, *incident.Log, *incident.History, *[]incident.Condition, *cluster.Reason, *cluster.Recorded, *[]cluster.Outage:
		v.SetZero()
	case *catalog.Message:
		if !x.IsZero() {
			*x = catalog.Quote("blank")
		}
		return
	case *cluster.Maintenance:
		x.Reason = ""
	case *cluster.Policy, *time.Time:
		return
	}
	if v.IsZero() {
		return
	}

	blankCopy := func(original reflect.Value) reflect.Value {
		c := reflect.New(original.Type()).Elem()
		c.Set(original)
		blank(c)
		return c
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				blank(v.Field(i))
			}
		}
	case reflect.Pointer:
		v.Set(blankCopy(v.Elem()).Addr())
	case reflect.Interface:
		v.Set(blankCopy(v.Elem()))
	case reflect.Slice:
		c := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		for i := range v.Len() {
			c.Index(i).Set(blankCopy(v.Index(i)))
		}
		v.Set(c)
	case reflect.Map:
		c := reflect.MakeMap(v.Type())
		for key, element := range v.Seq2() {
			c.SetMapIndex(key, blankCopy(element))
		}
		v.Set(c)
	}
}

func (w *World) checkBlankedDecision(s cluster.State, v scheduler.View, now time.Time) {
	full := scheduler.Decide(s.Policy, s, v, now)
	bare := scheduler.Decide(s.Policy, blanked(s), blanked(v), now)
	if !reflect.DeepEqual(blanked(full), blanked(bare)) {
		w.violate("a decision depends on the history or an explanation:\nwith    %+v\nwithout %+v", full, bare)
	}
}

func (w *World) checkBlankedCommand(before, after cluster.State, p cluster.Proposal) {
	switch p.Kind() {
	case cluster.CmdIncident, cluster.CmdNote, cluster.CmdDurations:
		return // These commands write the history.
	}
	bare, _ := blanked(before).Apply(blanked(p))
	if !reflect.DeepEqual(blanked(after), blanked(bare)) {
		w.violate("the command %s depends on the history or an explanation:\nwith    %+v\nwithout %+v", p.Kind(), after.Groups, bare.Groups)
	}
}

// addUndeclaredData reports data as an agent does: as a fact for the scheduler, and as a condition for an incident.
func (p *agentProcess) addUndeclaredData(r *cluster.Report) {
	r.Format = cluster.LatestFormat
	for _, g := range p.state.Policy.Groups {
		gs := p.state.Groups[g.Name]
		report, isReported := r.Groups[g.Name]
		if !isReported || gs.Owner != r.Node && gs.LastOwner != r.Node {
			continue
		}
		report.Files.Undeclared = []cluster.UndeclaredDir{{Path: "/srv/uploads", Quoted: "/srv/uploads"}}
		r.Groups[g.Name] = report
		r.Conditions = append(r.Conditions, incident.New(catalog.DataUndeclared, incident.Subject{Group: g.Name, Node: r.Node}, "local", "/srv/uploads"))
	}
}
