package java

import (
	"bytes"
	"encoding/binary"
	"time"
)

// HotSpot publishes its counters in a memory-mapped file, which jstat reads too. Unlike an attach request, reading it needs no
// help from the JVM. The layout is that of PerfDataPrologue and PerfDataEntry in OpenJDK's perfMemory.hpp.

const (
	perfDataMagic      = "\xca\xfe\xc0\xc0"
	perfDataHeaderSize = 32
	perfDataEntrySize  = 20
)

// parseCounters returns the integer counters in the contents of such a file. The service can write anything there, so it stops
// at the first entry that does not fit.
func parseCounters(data []byte) map[string]int64 {
	if len(data) < perfDataHeaderSize || !bytes.HasPrefix(data, []byte(perfDataMagic)) {
		return nil
	}
	var order binary.ByteOrder = binary.BigEndian
	if data[4] != 0 {
		order = binary.LittleEndian
	}
	number := func(field []byte) uint64 { return uint64(order.Uint32(field)) }

	counters := map[string]int64{}
	for rest := data[min(number(data[24:]), uint64(len(data))):]; len(rest) >= perfDataEntrySize; {
		size, nameAt, valueAt := number(rest), number(rest[4:]), number(rest[16:])
		if size < perfDataEntrySize || size > uint64(len(rest)) || nameAt >= size {
			break
		}
		if isInteger := number(rest[8:]) == 0 && rest[12] == 'J'; isInteger && valueAt+8 <= size {
			name, _, _ := bytes.Cut(rest[nameAt:size], []byte{0})
			counters[string(name)] = int64(order.Uint64(rest[valueAt:]))
		}
		rest = rest[size:]
	}
	return counters
}

// readPauseTime returns how long the application's threads have been stopped, and false if the counters do not have it. The times of
// the collectors would not do, because Shenandoah's include the work that it does beside the application.
func readPauseTime(counters map[string]int64) (time.Duration, bool) {
	ticks, found := counters["sun.rt.safepointTime"]
	ticksPerSecond := float64(counters["sun.os.hrt.frequency"])
	if !found || ticksPerSecond <= 0 {
		return 0, false
	}
	return time.Duration(float64(ticks) / ticksPerSecond * float64(time.Second)), true
}
