//go:build integration

package conns

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"hacluster/vip/viptest"
)

func TestConnectionsThatClientsCloseAreAnnounced(t *testing.T) {
	w := newFixture(t)
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, time.Minute))
	}
	w.Serve(w.N1)
	watch, err := w.m1.WatchClosed()
	viptest.Must(t, err)
	defer watch.Close()

	for _, address := range w.Addrs() {
		client, err := w.Connect(w.Client, address, 10*time.Second)
		viptest.Must(t, err)
		want := Conn{Local: netip.MustParseAddrPort(client.RemoteAddr().String()), Remote: netip.MustParseAddrPort(client.LocalAddr().String())}
		client.Close()

		for deadline := time.Now().Add(10 * time.Second); !slices.Contains(watch.Take(), want); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("%v was not announced", want)
			}
		}
	}
}
