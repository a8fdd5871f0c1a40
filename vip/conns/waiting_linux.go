package conns

import (
	"bytes"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// maxScanAge limits the reuse of a scan, because the counters do not show the last steps of closing a connection.
const maxScanAge = time.Second

// waitingScan is the result of a scan for sockets in waitingStates.
type waitingScan struct {
	filter   []byte
	counters tcpCounters // read before the scan
	at       time.Time
	sockets  []socket
}

// listWaiting returns the sockets in waitingStates that match a filter. The caller must not modify them.
//
// A scan takes about a millisecond even without connections, because the kernel visits every bucket of its hash table.
// The previous result is therefore reused while no connection has been opened or closed.
func (table *Table) listWaiting(filter []byte) ([]socket, error) {
	counters, known := table.readCounters()
	if last := table.lastScan.Load(); known && last != nil {
		unchanged := last.counters == counters && bytes.Equal(last.filter, filter)
		if unchanged && time.Since(last.at) < maxScanAge {
			return last.sockets, nil
		}
	}

	s, err := table.openDiag()
	if err != nil {
		return nil, err
	}
	defer s.Close()
	sockets, err := s.listByFilter(filter, waitingStates)
	if err != nil {
		return nil, err
	}
	table.lastScan.Store(&waitingScan{filter: filter, counters: counters, at: time.Now(), sockets: sockets})
	return sockets, nil
}

// tcpCounters are tcpActiveOpens, tcpPassiveOpens and tcpCurrEstab of RFC 4022, which cover IPv4 and IPv6. They are
// only compared.
type tcpCounters struct{ activeOpens, passiveOpens, established float64 }

// readCounters returns the counters of the namespace, or false if the kernel does not show them.
func (table *Table) readCounters() (tcpCounters, bool) {
	var snmp procfs.ProcSnmp
	err := table.ns.Do(func() error {
		thread, err := procfs.NewProc(unix.Gettid())
		if err == nil {
			snmp, err = thread.Snmp()
		}
		return err
	})
	tcp := snmp.Tcp
	if err != nil || tcp.ActiveOpens == nil || tcp.PassiveOpens == nil || tcp.CurrEstab == nil {
		return tcpCounters{}, false
	}
	return tcpCounters{activeOpens: *tcp.ActiveOpens, passiveOpens: *tcp.PassiveOpens, established: *tcp.CurrEstab}, true
}
