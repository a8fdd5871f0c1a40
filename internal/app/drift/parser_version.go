package drift

import (
	"path/filepath"
	"strings"
	"time"
)

// parserVersion identifies how XML and properties files are split into the entries that their checksums cover.
// Increase it if an unchanged file can get another checksum.
const parserVersion = 1

// markEarlierSums notes that an earlier parserVersion has computed the checksums of a history that was saved at savedAt.
func (h *history) markEarlierSums(savedAt time.Time) {
	for key, r := range h.Files {
		isParsed := isProperties(key) || strings.EqualFold(filepath.Ext(key), ".xml")
		if isParsed && r.Sum != absent && r.EarlierSumAt.IsZero() {
			r.EarlierSumAt = savedAt
			h.Files[key] = r
		}
	}
}

// withCurrentSum replaces the checksum of an earlier parserVersion, unless the file has changed since. Otherwise an
// upgrade of had would make an outdated file the newest one.
func (r record) withCurrentSum(file File) record {
	if file.Sum != absent && file.changeTime.Before(r.EarlierSumAt) {
		if r.AtStart.Sum == r.Sum {
			r.AtStart.Sum = file.Sum
		}
		r.Sum = file.Sum
	}
	r.EarlierSumAt = time.Time{}
	return r
}
