package systemd

import (
	"testing"
	"time"
)

func TestJournalKeepsThePriorityOfErrors(t *testing.T) {
	const entries = `SAGE":"the end of an entry"}
{"__REALTIME_TIMESTAMP":"1000000","PRIORITY":"3","MESSAGE":"an old error"}
{"__REALTIME_TIMESTAMP":"9000000","PRIORITY":"3","MESSAGE":"Failed to initialize component"}
{"__REALTIME_TIMESTAMP":"9000000","PRIORITY":"4","MESSAGE":[27,104,105]}
{"__REALTIME_TIMESTAMP":"9000000","MESSAGE":"no priority"}
{"__REALTIME_TIMESTAMP":"9000000","PRIORITY":"6","MESSAGE":"Server startup in [639] milliseconds"}
`
	const want = "<3>Failed to initialize component\n<4>\x1bhi\nno priority\nServer startup in [639] milliseconds\n"
	if got := formatJournal(entries, time.Unix(5, 0)); got != want {
		t.Errorf("got %q", got)
	}
}
