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

// counters holds the integers and the strings of such a file by their names.
type counters struct {
	numbers map[string]int64
	texts   map[string]string
}

// parseCounters returns the counters in the contents of such a file. The service can write anything there, so it stops
// at the first entry that does not fit.
func parseCounters(data []byte) counters {
	if len(data) < perfDataHeaderSize || !bytes.HasPrefix(data, []byte(perfDataMagic)) {
		return counters{}
	}
	var order binary.ByteOrder = binary.BigEndian
	if data[4] != 0 {
		order = binary.LittleEndian
	}
	number := func(field []byte) uint64 { return uint64(order.Uint32(field)) }

	c := counters{numbers: map[string]int64{}, texts: map[string]string{}}
	for rest := data[min(number(data[24:]), uint64(len(data))):]; len(rest) >= perfDataEntrySize; {
		size, nameAt, valueAt := number(rest), number(rest[4:]), number(rest[16:])
		if size < perfDataEntrySize || size > uint64(len(rest)) || nameAt >= size {
			break
		}
		name, _, _ := bytes.Cut(rest[nameAt:size], []byte{0})
		switch isVector := number(rest[8:]) > 0; {
		case !isVector && rest[12] == 'J' && valueAt+8 <= size:
			c.numbers[string(name)] = int64(order.Uint64(rest[valueAt:]))
		case isVector && rest[12] == 'B' && valueAt < size:
			text, _, _ := bytes.Cut(rest[valueAt:size], []byte{0})
			c.texts[string(name)] = string(text)
		}
		rest = rest[size:]
	}
	return c
}

// readPauseTime returns how long the application's threads have been stopped, and false if the counters do not have it. The times of
// the collectors would not do, because Shenandoah's include the work that it does beside the application.
func readPauseTime(c counters) (time.Duration, bool) {
	ticks, found := c.numbers["sun.rt.safepointTime"]
	ticksPerSecond := float64(c.numbers["sun.os.hrt.frequency"])
	if !found || ticksPerSecond <= 0 {
		return 0, false
	}
	return time.Duration(float64(ticks) / ticksPerSecond * float64(time.Second)), true
}
