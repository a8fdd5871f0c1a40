package conns

import (
	"bytes"
	"os"
	"strings"
	"time"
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
type tcpCounters struct{ activeOpens, passiveOpens, established string }

// readCounters returns the counters of the namespace, or false if the kernel does not show them.
func (table *Table) readCounters() (tcpCounters, bool) {
	var snmp []byte
	err := table.ns.Do(func() (err error) {
		snmp, err = os.ReadFile("/proc/thread-self/net/snmp")
		return err
	})
	if err != nil {
		return tcpCounters{}, false
	}

	// A line with the names of the counters precedes the line with their values.
	const names = "\nTcp: RtoAlgorithm RtoMin RtoMax MaxConn ActiveOpens PassiveOpens AttemptFails EstabResets CurrEstab "
	_, rest, _ := strings.Cut(string(snmp), names)
	_, rest, _ = strings.Cut(rest, "\nTcp: ")
	values := strings.SplitN(rest, " ", 10)
	if len(values) < 10 {
		return tcpCounters{}, false
	}
	return tcpCounters{activeOpens: values[4], passiveOpens: values[5], established: values[8]}, true
}
