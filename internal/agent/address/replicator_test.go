package address

import (
	"encoding/json"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/vip"
	"hacluster/vip/conns"
)

// someConns returns n connections from client to the VIP addr.
func someConns(addr, client string, n int) (out []conns.Conn) {
	for i := range n {
		out = append(out, conns.Conn{Local: netip.AddrPortFrom(netip.MustParseAddr(addr), 443),
			Remote: netip.AddrPortFrom(netip.MustParseAddr(client), uint16(10000+i))})
	}
	return out
}

func listOf(addr string, conns []conns.Conn) ConnList {
	return ConnList{Group: "web", Resource: "ip", Address: addr, Epoch: 3, Boot: "x", Seq: 1, Conns: encodeConns(conns)}
}

func TestConnListRoundTrip(t *testing.T) {
	for addr, client := range map[string]string{"198.18.0.100": "198.18.0.3", "fd00:18::100": "fd00:18::3"} {
		for _, n := range []int{0, 1, conns.MaxTickles} {
			want := someConns(addr, client, n)
			got, err := listOf(addr, want).decode()
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s, %d: %v", addr, n, err)
			}
		}
	}
	if n := len(encodeConns(someConns("fd00:18::100", "fd00:18::3", conns.MaxTickles))); n > 100<<10 {
		t.Errorf("the longest list has %d bytes", n)
	}
}

func TestInvalidConnListIsRejected(t *testing.T) {
	good := someConns("198.18.0.100", "198.18.0.3", 1)
	for name, l := range map[string]ConnList{
		"too many":          listOf("198.18.0.100", someConns("198.18.0.100", "198.18.0.3", conns.MaxTickles+1)),
		"no address":        listOf("", good),
		"a name":            listOf("vip.example.org", good),
		"a zone":            listOf("fe80::1%eth0", nil),
		"IPv4 within IPv6":  listOf("::ffff:198.18.0.100", nil),
		"half a connection": {Address: "198.18.0.100", Conns: encodeConns(good)[:7]},
		"other family":      listOf("fd00:18::100", good),
		"itself":            listOf("198.18.0.100", someConns("198.18.0.100", "198.18.0.100", 1)),
		"loopback":          listOf("198.18.0.100", someConns("198.18.0.100", "127.0.0.1", 1)),
		"everybody":         listOf("198.18.0.100", someConns("198.18.0.100", "255.255.255.255", 1)),
		"a group":           listOf("fd00:18::100", someConns("fd00:18::100", "ff02::1", 1)),
		"this link only":    listOf("fd00:18::100", someConns("fd00:18::100", "fe80::1", 1)),
		"mapped":            listOf("fd00:18::100", someConns("fd00:18::100", "::ffff:198.18.0.3", 1)),
		"no port":           {Address: "198.18.0.100", Conns: []byte{1, 187, 198, 18, 0, 3, 0, 0}},
	} {
		if got, err := l.decode(); err == nil {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func FuzzList(f *testing.F) {
	f.Add("198.18.0.100", encodeConns(someConns("198.18.0.100", "198.18.0.3", 2)))
	f.Add("fd00:18::100", encodeConns(someConns("fd00:18::100", "fd00:18::3", 2)))
	f.Add("::ffff:1.2.3.4", []byte("12345678"))
	f.Fuzz(func(t *testing.T, addr string, b []byte) {
		decoded, err := ConnList{Address: addr, Conns: b}.decode()
		if err != nil {
			return
		}
		if len(decoded) > conns.MaxTickles || !slices.Equal(encodeConns(decoded), b) {
			t.Fatalf("%d connections, not what was read", len(decoded))
		}
		for _, c := range decoded {
			if !canTickle(c) || c.Local.Addr().String() == c.Remote.Addr().String() {
				t.Fatalf("%v", c)
			}
		}
	})
}

// Node a owns epoch 3 at first.
func TestWasTakenOver(t *testing.T) {
	take := func(epoch uint64, to string) cluster.Command {
		return cluster.Takeover{Group: "web", Epoch: epoch, To: to}
	}
	release, released := cluster.Release{Group: "web", Epoch: 3}, cluster.ConfirmRelease{Group: "web", Epoch: 3, To: "b"}
	for name, c := range map[string]struct {
		commands []cluster.Command
		want     bool
	}{
		"taken over":              {[]cluster.Command{take(3, "b")}, true},
		"taken, then given":       {[]cluster.Command{take(3, ""), cluster.Assign{Group: "web", Epoch: 3, To: "b"}}, true},
		"taken, then taken again": {[]cluster.Command{take(3, "b"), take(4, "c")}, true},
		"released":                {[]cluster.Command{release, released}, false},
		"released, next lost":     {[]cluster.Command{release, released, take(4, "c")}, false},
		"lost after that":         {[]cluster.Command{release, released, take(4, "a"), take(5, "b")}, false},
	} {
		st := cluster.State{Nodes: map[string]cluster.NodeState{"a": {}, "b": {}, "c": {}},
			Groups: map[string]cluster.GroupState{"web": {Phase: cluster.PhaseOwned, Owner: "a", Epoch: 3}}}
		for _, command := range c.commands {
			st, _ = st.Apply(cluster.Proposal{Command: command})
		}
		st.Events = nil
		if got := wasTakenOver(st, "web", "a", 3); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestLatestConnListIsKept(t *testing.T) {
	replicator, k := &ConnReplicator{received: map[resourceKey]*receivedList{}}, resourceKey{"web", "ip"}
	has := func(epoch uint64, boot string, seq uint64) {
		t.Helper()
		if l := replicator.received[k]; l.list.Epoch != epoch || l.list.Boot != boot || l.list.Seq != seq {
			t.Errorf("kept %+v", l.list)
		}
	}
	keep := func(epoch uint64, boot string, seq uint64) {
		replicator.storeIfNewer(k, "a", ConnList{Group: "web", Resource: "ip", Epoch: epoch, Boot: boot, Seq: seq})
	}
	keep(3, "x", 5)
	keep(3, "x", 4)
	has(3, "x", 5)
	keep(3, "x", 6)
	has(3, "x", 6)
	keep(3, "y", 1) // The sender's agent has restarted.
	has(3, "y", 1)
	keep(4, "z", 1)
	keep(3, "y", 9)
	has(4, "z", 1)
}

func TestConnListExpiresAfterItsEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		fixed := clock.Now()
		replicator := NewConnReplicator(ReplicatorConfig{Node: "b", Clock: func() time.Time { return fixed.Add(time.Since(begun)) }})
		replicator.storeIfNewer(resourceKey{"web", "ip"}, "a", listOf("198.18.0.100", someConns("198.18.0.100", "198.18.0.3", 2)))
		replicator.storeIfNewer(resourceKey{"gone", "ip"}, "a", listOf("198.18.0.100", nil))
		at := func(epoch uint64) int {
			replicator.Update(cluster.State{Groups: map[string]cluster.GroupState{"web": {Epoch: epoch}}},
				reconcile.Local{Node: "b"}, nil)
			return len(replicator.received)
		}
		if n := at(3); n != 1 {
			t.Errorf("of a group that is gone: %d lists", n)
		}
		time.Sleep(time.Hour)
		if at(3) != 1 || at(4) != 1 {
			t.Error("the list of an epoch that lasts, or has just passed, was forgotten")
		}
		time.Sleep(listRetention - time.Second)
		if at(4) != 1 {
			t.Error("forgotten too early")
		}
		time.Sleep(2 * time.Second)
		if at(4) != 0 {
			t.Error("kept for ever")
		}
	})
}

func TestOnlyHeldVIPsAreReplicated(t *testing.T) {
	k := resourceKey{"web", "ip"}
	a := vip.Spec{Group: "web", Resource: "ip", Address: netip.MustParsePrefix("198.18.0.100/24")}
	good := func() (cluster.State, reconcile.Local) {
		return cluster.State{Groups: map[string]cluster.GroupState{"web": {Epoch: 3,
			Owner: "b", Phase: cluster.PhaseOwned}}}, reconcile.Local{Node: "b", Leased: map[string]time.Time{"web": {}},
			Resources: map[string]map[string]reconcile.Resource{"web": {"ip": {State: cluster.StateOnline}}}}
	}
	for name, spoil := range map[string]func(cluster.State, reconcile.Local){
		"held":       func(cluster.State, reconcile.Local) {},
		"no lease":   func(_ cluster.State, l reconcile.Local) { delete(l.Leased, "web") },
		"not online": func(_ cluster.State, l reconcile.Local) { l.Resources["web"]["ip"] = reconcile.Resource{} },
		"another owns": func(s cluster.State, _ reconcile.Local) {
			s.Groups["web"] = cluster.GroupState{Epoch: 3, Owner: "a", Phase: cluster.PhaseOwned}
		},
		"given up": func(s cluster.State, _ reconcile.Local) {
			s.Groups["web"] = cluster.GroupState{Epoch: 3, Owner: "b", Phase: cluster.PhaseReleasing}
		},
	} {
		replicator := NewConnReplicator(ReplicatorConfig{Node: "b", Clock: clock.Now})
		st, local := good()
		spoil(st, local)
		replicator.Update(st, local, []vip.Spec{a})
		want := []heldAddress{{k, a.Address.Addr(), 3}}
		if (name == "held") != slices.Equal(replicator.held, want) || name != "held" && len(replicator.held) != 0 {
			t.Errorf("%s: %v", name, replicator.held)
		}
	}
}

// A newer agent may add fields.
func TestConnListIgnoresUnknownFields(t *testing.T) {
	var l ConnList
	text := `{"group":"web","resource":"ip","address":"198.18.0.100","epoch":3,"boot":"x","seq":1,"new":{"a":[1]}}`
	if err := json.Unmarshal([]byte(text), &l); err != nil || l.Epoch != 3 {
		t.Fatalf("%+v, %v", l, err)
	}
	if _, err := l.decode(); err != nil {
		t.Error(err)
	}
}
