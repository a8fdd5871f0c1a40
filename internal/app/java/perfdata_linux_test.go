package java

import (
	"encoding/binary"
	"testing"
	"time"
)

// encodeCounters returns a file like the one that HotSpot writes on a little-endian machine.
func encodeCounters(counters map[string]int64) []byte {
	data := make([]byte, perfDataHeaderSize)
	copy(data, perfDataMagic+"\x01")
	data[24] = perfDataHeaderSize
	for name, value := range counters {
		entry := make([]byte, 96)
		entry[0], entry[4], entry[12], entry[16] = 96, perfDataEntrySize, 'J', 88
		copy(entry[perfDataEntrySize:], name)
		binary.LittleEndian.PutUint64(entry[88:], uint64(value))
		data = append(data, entry...)
	}
	return append(data, make([]byte, 100)...)
}

var sampleCounters = encodeCounters(map[string]int64{"sun.os.hrt.frequency": 1e6, "sun.gc.collector.0.time": 1e6,
	"sun.gc.collector.1.time": 8e6, "sun.rt.safepointTime": 3e6})

func TestCollectorTimesAreSummed(t *testing.T) {
	if got, found := readPauseTime(parseCounters(sampleCounters)); !found || got != 3*time.Second {
		t.Errorf("got %v, %t", got, found)
	}
	if _, found := readPauseTime(parseCounters([]byte("another file"))); found {
		t.Error("another file has counters")
	}
}

func FuzzParseCounters(f *testing.F) {
	f.Add(sampleCounters)
	f.Fuzz(func(t *testing.T, data []byte) {
		if c := parseCounters(data); len(c.numbers)+len(c.texts) > len(data)/perfDataEntrySize {
			t.Errorf("%d counters in %d bytes", len(c.numbers)+len(c.texts), len(data))
		}
	})
}
