package tomcatlint

import (
	"strings"
	"testing"
	"time"
)

func connectorLine(second int, method string) string {
	at := time.Date(2026, 1, 15, 23, 59, 58+second, 0, time.UTC)
	return at.Format("02-Jan-2006 15:04:05.000") + " INFORMATION [Thread-2] org.apache.coyote.AbstractProtocol." + method + " Text\r\n"
}

const leftThreadLine = "15-Jan-2026 23:59:58.100 WARNING [Thread-2] " +
	"org.apache.catalina.loader.WebappClassLoaderBase.clearReferencesThreads The web application [ROOT] appears to\r\n"

func stopLog(seconds int, during string) string {
	return connectorLine(0, "pause") + during + connectorLine(seconds, "stop") + connectorLine(seconds+60, "init")
}

func TestStopTimeoutAdviceExceedsMeasuredStops(t *testing.T) {
	quick := stopLog(1, leftThreadLine)
	unfinished := connectorLine(0, "pause") + leftThreadLine + connectorLine(99, "init")
	for name, c := range map[string]struct {
		timeout   time.Duration
		log, want string
		isProblem bool
	}{
		"no log":                   {},
		"no thread":                {log: stopLog(1, "")},
		"thread of a redeployment": {log: stopLog(1, "") + leftThreadLine},
		"repaired application":     {log: quick + stopLog(1, "")},
		"thread":                   {log: quick, want: "20"},
		"earlier slow stop":        {log: stopLog(9, "") + quick, want: "45"},
		"nothing to gain":          {log: stopLog(20, leftThreadLine)},
		"unknown stop time":        {log: quick + unfinished},
		"advice was followed":      {timeout: 20 * time.Second, log: quick},
		"little room":              {timeout: 10 * time.Second, log: stopLog(9, ""), want: "45", isProblem: true},
		"cut off":                  {timeout: 10 * time.Second, log: quick + unfinished, want: "120", isProblem: true},
	} {
		s := Stops{Service: "Tomcat10", Timeout: c.timeout}
		s.measure(c.log)
		advice, isProblem := s.Advise()
		_, rest, _ := strings.Cut(advice, "--StopTimeout ")
		if got, _, _ := strings.Cut(rest, "`"); got != c.want || isProblem != c.isProblem {
			t.Errorf("%s: got %q (problem: %t), want the value %q", name, advice, isProblem, c.want)
		}
	}
}

func FuzzStopLog(f *testing.F) {
	f.Add(stopLog(3, leftThreadLine))
	f.Fuzz(func(t *testing.T, log string) {
		var s Stops
		s.measure(log)
		if safe := s.safeTimeout(); safe < 20*time.Second || safe <= 3*s.Longest {
			t.Errorf("%v is too short for %+v", safe, s)
		}
	})
}
