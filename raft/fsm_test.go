package raft

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/core/cluster"
)

func newTestFSM(apply func(cluster.State, cluster.Proposal) (cluster.State, cluster.Result)) *fsm {
	f := newFSM()
	f.apply = apply
	return f
}

func TestInvalidEntriesAreSkipped(t *testing.T) {
	f := newTestFSM(func(s cluster.State, c cluster.Proposal) (cluster.State, cluster.Result) {
		if c.Group() == "bomb" {
			s.Cluster = "half done"
			panic("boom")
		}
		return s.Apply(c)
	})
	for i, tc := range []struct{ name, data, why string }{
		{"no JSON", "\x00\xff", "decoding"},
		{"nothing", "", "decoding"},
		{"another type", `[1,2]`, "decoding"},
		{"a kind of a later version", `{"kind":"teleport"}`, "teleport"},
		{"one on which Apply panics", `{"kind":"note","group":"bomb"}`, "boom"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			index := uint64(i + 10)
			a := f.Apply(&hraft.Log{Index: index, Term: 3, Data: []byte(tc.data)}).(applyResponse)
			if a.result.Applied || !strings.Contains(a.result.Why.String(), tc.why) {
				t.Errorf("got %+v", a.result)
			}
			s := f.current()
			if s.Index != index {
				t.Errorf("index %d, want %d: an entry was passed, whatever was in it", s.Index, index)
			}
			s.Index = 0
			if !reflect.DeepEqual(s, cluster.State{}) {
				t.Errorf("it left a trace: %+v", s)
			}
		})
	}
}

func TestSnapshotOfAnotherFormatIsRefused(t *testing.T) {
	f := newFSM()
	for name, s := range map[string]string{"format": `{"format":99,"state":{}}`, "decoding": `{"format":`} {
		if err := f.Restore(io.NopCloser(strings.NewReader(s))); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", s, err)
		}
	}
}

// FuzzApply checks that no entry causes a panic, that the state takes the entry's index, and that it survives
// a snapshot round trip.
func FuzzApply(f *testing.F) {
	for _, c := range []cluster.Proposal{
		eventProposal("x"),
		{Command: cluster.InitCluster{ID: "c0ffee", Cluster: "shop"}},
		{Command: cluster.UpsertNode{
			Node: "n1",
			Info: &cluster.NodeState{ID: "a", Role: cluster.RoleMember,
				Admin: cluster.AdminUp},
		}},
		{Command: cluster.Assign{Group: "web", To: "n1", Epoch: 1}},
		{Command: cluster.UnknownCommand{Name: "later"}},
	} {
		b, err := json.Marshal(c)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Add([]byte(`{"kind":"config","policy":{"groups":[{"name":"g","resources":[{}]}]}}`))
	f.Add([]byte(`null`))
	f.Add([]byte("\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		panicked := ""
		m := newTestFSM(func(s cluster.State, c cluster.Proposal) (_ cluster.State, _ cluster.Result) {
			defer func() {
				if p := recover(); p != nil {
					panicked = string(data)
					panic(p)
				}
			}()
			return s.Apply(c)
		})
		m.Apply(&hraft.Log{Index: 7, Term: 1, Data: data})
		if panicked != "" {
			t.Errorf("placement panics on %q", panicked)
		}
		s := m.current()
		if s.Index != 7 {
			t.Errorf("index %d", s.Index)
		}
		var one, two bytes.Buffer
		if err := json.NewEncoder(&one).Encode(snapshotFile{Format: snapshotFormat(s.Format()), State: s}); err != nil {
			t.Fatal(err)
		}
		back, err := decodeSnapshot(bytes.NewReader(one.Bytes()))
		if err != nil {
			t.Fatal(err)
		}
		if err := json.NewEncoder(&two).Encode(back); err != nil ||
			!bytes.Equal(one.Bytes(), two.Bytes()) {
			t.Errorf("a snapshot changes the state:\n%s%s", one.Bytes(), two.Bytes())
		}
	})
}

func FuzzDecodeSnapshot(f *testing.F) {
	f.Add([]byte(`{"format":1,"state":{"cluster":"shop","index":3}}`))
	f.Add([]byte(`{"format":9}`))
	f.Fuzz(func(t *testing.T, b []byte) { _, _ = decodeSnapshot(bytes.NewReader(b)) })
}

func FuzzDecodeEntry(f *testing.F) {
	k := encodeUint64(5)
	f.Add(encodeEntry(k, &hraft.Log{Index: 5, Term: 2, Data: []byte("data"), Extensions: []byte("ext")}))
	f.Add(addChecksum(k, []byte("short")))
	f.Fuzz(func(t *testing.T, b []byte) {
		var l hraft.Log
		if err := decodeEntry(k, b, &l); err == nil && !bytes.Equal(encodeEntry(k, &l), b) {
			t.Errorf("%x decodes to %+v", b, l)
		}
		_ = decodeEntry(k, addChecksum(k, b), &l) // Use a valid checksum to reach the parser.
	})
}

// Skipping the entry would make this node's state diverge permanently, even after an upgrade.
func TestNewerEntryHaltsNode(t *testing.T) {
	for _, data := range []string{`{"kind":"teleport"}`, `{"kind":"note","format":99}`,
		`{"kind":"note","node":{"another":"type"},"format":99}`, `{"kind":"note","group":"bomb","format":99}`} {
		f := newTestFSM(func(s cluster.State, c cluster.Proposal) (cluster.State, cluster.Result) {
			if c.Group() == "bomb" {
				panic("boom")
			}
			return s.Apply(c)
		})
		var ended error
		f.halt = func(err error) { ended = err }
		f.Apply(&hraft.Log{Index: 7, Term: 3, Data: []byte(`{"kind":"note"}`)})
		f.Apply(&hraft.Log{Index: 8, Term: 3, Data: []byte(data)})
		if f.Apply(&hraft.Log{Index: 9, Term: 3, Data: []byte(`{"kind":"note"}`)}); f.current().Index != 7 {
			t.Errorf("%s: it went on to entry %d", data, f.current().Index)
		}
		f.StoreConfiguration(10, hraft.Configuration{})
		if _, err := f.Snapshot(); !errors.Is(ended, ErrNewerVersion) || !errors.Is(err, ErrNewerVersion) ||
			f.current().Index != 7 {
			t.Errorf("%s: %v; a snapshot: %v", data, ended, err)
		}
	}
}
