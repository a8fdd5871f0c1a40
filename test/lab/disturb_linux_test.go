//go:build release

package lab

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"
)

// shortestRoundTrip returns the shortest round-trip time of nine pings. A busy machine can only add to a round trip.
func shortestRoundTrip(t *testing.T, from *Node, to netip.Addr) time.Duration {
	t.Helper()
	var list []time.Duration
	for range 9 {
		at := time.Now()
		if err := from.Ping(to, 30*time.Second); err != nil {
			t.Fatal(err)
		}
		list = append(list, time.Since(at))
	}
	return slices.Min(list)
}

// sendDatagrams sends numbered UDP datagrams and returns their numbers in the order of arrival.
func sendDatagrams(t *testing.T, from, to *Node, count int) (got []int) {
	t.Helper()
	var in, out net.Conn
	addr := net.UDPAddrFromAddrPort(netip.AddrPortFrom(to.Addr(0), 9999))
	must(t, to.Do(func() (err error) { in, err = net.ListenUDP("udp4", addr); return err }))
	defer in.Close()
	must(t, from.Do(func() (err error) { out, err = net.DialUDP("udp4", nil, addr); return err }))
	defer out.Close()
	go func() {
		for i := range count {
			out.Write(binary.BigEndian.AppendUint32(nil, uint32(i)))
			time.Sleep(500 * time.Microsecond) // Pace the datagrams.
		}
		// Start the deadline only now, so that a slow sender does not look like packet loss.
		in.SetReadDeadline(time.Now().Add(time.Second))
	}()
	var b [16]byte
	for len(got) < 2*count {
		if n, err := in.Read(b[:]); err != nil {
			break
		} else if n == 4 {
			got = append(got, int(binary.BigEndian.Uint32(b[:])))
		}
	}
	return got
}

// countLateAndDuplicate counts the datagrams that arrived out of order and those that arrived again.
func countLateAndDuplicate(got []int) (late, twice int) {
	seen, top := map[int]bool{}, -1
	for _, n := range got {
		if seen[n] {
			twice++
		} else if n < top {
			late++
		}
		seen[n], top = true, max(top, n)
	}
	return late, twice
}

func TestDisturbAndHeal(t *testing.T) {
	l := newLab(t, Options{Client: true, Networks: 2})
	n1, n2, n3 := l.Node("n1"), l.Node("n2"), l.Node("n3")
	waitReachable(t, n1, n2.Addr(0))
	waitReachable(t, n1, n3.Addr(0))
	waitReachable(t, n1, l.Client().Addr(0))
	plain := shortestRoundTrip(t, n1, n2.Addr(0))

	must(t, l.Disturb("n1", "n2", Disturbance{Delay: 30 * time.Millisecond}))
	one := shortestRoundTrip(t, n1, n2.Addr(0))
	must(t, l.DisturbNode("n1", Disturbance{Delay: 30 * time.Millisecond, Jitter: 10 * time.Millisecond}))
	two := shortestRoundTrip(t, n1, n2.Addr(0))
	others := shortestRoundTrip(t, n2, n3.Addr(0))
	client := shortestRoundTrip(t, n1, l.Client().Addr(0))
	t.Logf("round trips: plain %s, 30ms one way %s, 30 to 40ms both ways %s; other nodes %s, client %s", plain,
		one, two, others, client)
	oneWayOK := one >= 30*time.Millisecond && one <= 45*time.Millisecond
	bothWaysOK := two >= 60*time.Millisecond && two <= 95*time.Millisecond
	if !oneWayOK || !bothWaysOK || max(others, client) > 20*time.Millisecond {
		t.Error("the measured delays do not match the disturbances")
	}
	if late, twice := countLateAndDuplicate(sendDatagrams(t, n1, n2, 200)); late != 0 || twice != 0 {
		t.Errorf("jitter alone: %d late, %d twice", late, twice)
	}

	const count = 600
	must(t, l.Disturb("n1", "n2", Disturbance{Loss: 30}))
	if got := len(sendDatagrams(t, n1, n2, count)); got < count/2 || got > count*9/10 {
		t.Errorf("30 %% loss: %d of %d arrived", got, count)
	}
	must(t, l.Disturb("n1", "n2", Disturbance{Duplicate: 40}))
	got := sendDatagrams(t, n1, n2, count)
	if _, twice := countLateAndDuplicate(got); twice < count/4 || twice > count*6/10 || len(got) != count+twice {
		t.Errorf("40 %% duplicated: %d of %d twice, %d arrived", twice, count, len(got))
	}
	must(t, l.Disturb("n1", "n2", Disturbance{Reorder: 20}))
	got = sendDatagrams(t, n1, n2, count)
	if late, twice := countLateAndDuplicate(got); late < count/10 || late > count*4/10 || twice != 0 || len(got) != count {
		t.Errorf("20 %% reordered: %d of %d late, %d twice, %d arrived", late, count, twice, len(got))
	}

	// The relay keeps forwarding for a port that went down and up.
	must(t, l.DisturbNode("n1", Disturbance{Delay: 30 * time.Millisecond}))
	must(t, n1.PowerCut())
	must(t, n1.PowerOn())
	waitReachable(t, n1, n2.Addr(0))
	if again := shortestRoundTrip(t, n1, n2.Addr(0)); again < 60*time.Millisecond || again > 95*time.Millisecond {
		t.Errorf("after a power cut: %s", again)
	}
	// A partition takes precedence over a disturbance.
	must(t, l.PartitionOneWay("n1", "n2", 0))
	if got := sendDatagrams(t, n1, n2, 50); len(got) > 0 {
		t.Errorf("disturbed and cut: %d of 50 arrived", len(got))
	}
	must(t, l.Heal())
	waitReachable(t, n1, n2.Addr(0))
	if l.relay != nil {
		t.Error("the relay is still running after Heal")
	}
	healed := shortestRoundTrip(t, n1, n2.Addr(0))
	if got = sendDatagrams(t, n1, n2, 100); len(got) != 100 || !slices.IsSorted(got) || healed > 20*time.Millisecond {
		t.Errorf("healed: %d of 100 arrived, sorted %v, %s", len(got), slices.IsSorted(got), healed)
	}
	must(t, l.Disturb("n1", "n2", Disturbance{Delay: time.Millisecond}))
	must(t, l.Disturb("n1", "n2", Disturbance{}))
	if l.relay != nil {
		t.Error("the relay is still running after the last disturbance")
	}
	if l.Disturb("n1", "n2", Disturbance{Loss: 101}) == nil || l.Disturb("n1", "nobody", Disturbance{}) == nil {
		t.Error("invalid options were accepted")
	}
}

// In a large stream, the kernel passes frames to the relay before it has segmented them or computed their
// checksums.
func TestRelayPreservesLargeTCPStream(t *testing.T) {
	l := newLab(t, Options{Nodes: []string{"n1", "n2"}})
	n1, n2 := l.Node("n1"), l.Node("n2")
	waitReachable(t, n1, n2.Addr(0))
	if err := l.DisturbNode("n1", Disturbance{Delay: 2 * time.Millisecond, Duplicate: 2, Reorder: 1}); err != nil {
		t.Fatal(err)
	}
	var ln net.Listener
	if err := n2.Do(func() (err error) {
		ln, err = net.Listen("tcp4", n2.Addr(0).String()+":9998")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	data := make([]byte, 8<<20)
	for i := range data {
		data[i] = byte(i * 7 >> 3)
	}
	sent := make(chan error, 1)
	go func() {
		sent <- n1.Do(func() error {
			c, err := net.DialTimeout("tcp4", ln.Addr().String(), 30*time.Second)
			if err != nil {
				return err
			}
			_, err = c.Write(data)
			return errors.Join(err, c.Close())
		})
	}()
	ln.(*net.TCPListener).SetDeadline(time.Now().Add(30 * time.Second))
	c, err := ln.Accept()
	if err != nil {
		t.Fatal(err, <-sent)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(30 * time.Second))
	at, h := time.Now(), sha256.New()
	n, err := io.Copy(h, c)
	if err = errors.Join(err, <-sent); err != nil {
		t.Fatal(err)
	}
	if want := sha256.Sum256(data); n != int64(len(data)) || !slices.Equal(h.Sum(nil), want[:]) {
		t.Errorf("%d of %d bytes, or not the same", n, len(data))
	}
	t.Logf("%d MB in %s", n>>20, time.Since(at).Round(time.Millisecond))
}
