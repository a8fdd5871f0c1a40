package mirror

import (
	"time"

	engine "hacluster/internal/app/mirror"
	"hacluster/internal/core/catalog"
)

// cutSaveInterval limits how often a busy directory flushes its record for the time of a cut alone. An earlier time is safe:
// more files are then compared by their content, and more of those that are set aside count as lost.
const cutSaveInterval = 5 * time.Second

// A cutLog keeps record.LastCut current while a sender or a receiver is connected.
type cutLog struct {
	d     *directory
	place *place
	token string
	order order

	latest     lastCut
	hasChanges bool // A cut after the stored one has changed the copy.
	savedAt    time.Time
}

// add notes a published cut, and returns the record after modify.
func (l *cutLog) add(last lastCut, cut engine.Cut, modify func(*record)) (record, error) {
	l.latest, l.hasChanges = last, l.hasChanges || cut.HasChanges
	stored, err := l.d.updateRecord(l.place, l.token, func(r *record) {
		before := r.MirrorRecord
		modify(r)
		if r.MirrorRecord != before || l.savedAt.IsZero() || l.hasChanges && time.Since(l.savedAt) >= cutSaveInterval {
			l.saveIn(r)
			l.hasChanges = cut.HasChanges // The clock of files is coarse, so only a later cut is sure to cover these changes.
		}
	})
	if err == nil {
		l.d.change(func(s *state) { s.report.Problem = catalog.Message{} })
	}
	return stored, err
}

func (l *cutLog) saveIn(r *record) {
	r.LastCut, r.WasOffline = l.latest, l.d.snapshot().order.isOffline
	l.savedAt = time.Now()
}

// flush stores the latest cut at the end of a connection.
func (l *cutLog) flush() {
	if l.latest.Times != nil {
		_, _ = l.d.updateRecord(l.place, l.token, l.saveIn) // After an error, the earlier cut remains.
	}
}
