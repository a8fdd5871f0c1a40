//go:build release

package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"hacluster/test/lab"
)

var orderMovesFlag = flag.Int("orders.n", 1, "how often TestPlannedWorkStoresNoOrderTwice repeats each kind of work")

// orderingPage runs four users in one browser, so that HTTP/2 carries several orders on one connection.
const orderingPage = `<script type="module">
const shop = new URL(new URLSearchParams(location.search).get("shop")).href
async function buy() {
  for (;;) {
    const query = await (await fetch("/order?client=Chromium")).text()
    const ok = await fetch(shop + "?" + query, {method: "POST", body: "a form"})
      .then(response => response.text().then(() => response.ok)).catch(() => false)
    const protocol = performance.getEntriesByType("resource").findLast(entry => entry.name.startsWith(shop))?.nextHopProtocol
    await fetch("/result?ok=" + ok + "&protocol=" + protocol + "&" + query)
    await new Promise(done => setTimeout(done, Math.random() * 600))
  }
}
for (let i = 0; i < 4; i++) buy()
</script>`

// startBrowserBuyers shows a page in a browser until the test ends. The page gets the URLs of the shop in the parameter "shop".
// It requests /order?client=NAME before each order, and /result afterwards. The returned value is the latest "protocol" there.
func (s *shopSite) startBrowserBuyers(ledger *lab.Ledger, newCommand browserCommand, page string, shops ...string) *atomic.Value {
	pages := http.NewServeMux()
	pages.HandleFunc("/{$}", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, page) })
	pages.HandleFunc("/order", func(w http.ResponseWriter, r *http.Request) {
		_, query := ledger.NewOrder(r.FormValue("client"), lab.MaxOrderTime)
		w.Header().Set("Cache-Control", "no-store")
		io.WriteString(w, query)
	})
	var protocol atomic.Value
	pages.HandleFunc("/result", func(_ http.ResponseWriter, r *http.Request) {
		number, _ := strconv.Atoi(r.FormValue("number"))
		if r.FormValue("ok") == "true" {
			ledger.RecordResult(number, nil)
		} else {
			ledger.RecordResult(number, errors.New("the browser shows an error"))
		}
		protocol.Store(r.FormValue("protocol"))
	})
	server := s.serveOnClient(pages)

	ctx, cancel := context.WithCancel(s.ctx)
	browser := newCommand(ctx, server.URL+"/?"+url.Values{"shop": shops}.Encode())
	s.must(browser.Start())
	s.t.Cleanup(func() {
		cancel()
		_ = browser.Wait() // It was killed.
	})
	return &protocol
}

// startChromiumBuyers lets Chromium order over HTTPS until the test ends.
func (s *shopSite) startChromiumBuyers(ledger *lab.Ledger) {
	protocol := s.startBrowserBuyers(ledger, s.chromiumCommand, orderingPage, s.secureOrderURL())
	s.within(shopWaitLimit, "Chromium orders over HTTP/2", func() (bool, string) { return protocol.Load() == "h2", fmt.Sprint("protocol ", protocol.Load()) })
}

// enableHTTP2 lets Apache offer HTTP/2. It is a function for shopOptions.Prepare.
func enableHTTP2(s *shopSite) {
	for _, node := range members {
		s.runScript(node, "a2enmod -q http2")
	}
}

// Real Chromium orders over HTTP/2, beside simulated browsers with HTTP/1.1.
func TestPlannedWorkStoresNoOrderTwice(t *testing.T) {
	skipWithoutProgram(t, "chromium")
	t.Parallel()
	switchOver := func(s *shopSite) { s.run(s.owner(), "hactl switchover --yes --wait") }
	restart := func(s *shopSite) { s.run(s.owner(), "hactl resource restart tomcat --yes") }
	shutDown := func(s *shopSite) { s.must(s.reboot(s.ctx, s.owner(), "systemctl", "reboot")) }
	interruptSwitchover := func(s *shopSite) {
		next := OtherMember(s.owner())
		s.run(s.owner(), "hactl switchover --yes && sleep 1 && systemctl restart had && sleep 2 && nft flush ruleset")
		s.within(shopWaitLimit, "the group has moved", func() (bool, string) { return s.owner() == next, "" })
	}
	drain := func(s *shopSite) {
		s.run(s.owner(), fmt.Sprintf("hactl node drain %s --yes --wait && hactl node resume %[1]s --wait", s.owner()))
	}
	var deployments atomic.Int32
	deploy := func(s *shopSite) {
		s.run(members[0], "hactl deploy --yes "+s.writeVersion(members[0], 1+int(deployments.Add(1))))
	}

	hot := shopOptions{Hot: true, Distributable: true}
	for name, c := range map[string]struct {
		options shopOptions
		work    []func(*shopSite)
	}{
		"cold switchover":    {shopOptions{}, []func(*shopSite){switchOver}},
		"cold other work":    {shopOptions{}, []func(*shopSite){deploy, restart, shutDown}},
		"cold, interrupted":  {shopOptions{}, []func(*shopSite){interruptSwitchover}},
		"cold behind Apache": {shopOptions{Apache: true, Prepare: enableHTTP2}, []func(*shopSite){switchOver, deploy}},
		"hot":                {hot, []func(*shopSite){switchOver, deploy, drain}},
		"hot shutdown":       {hot, []func(*shopSite){shutDown}},
		"hot behind Apache": {shopOptions{Hot: true, Distributable: true, Apache: true, Prepare: enableHTTP2},
			[]func(*shopSite){switchOver}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newOrderSite(t, c.options)
			if c.options.Hot {
				s.replicateSessions()
			}
			ledger := s.startBuyers()
			s.startChromiumBuyers(ledger)

			var total lab.OrderReport
			for i := range *orderMovesFlag * len(c.work) {
				report := s.expectOrdersStoredOnce(ledger, func() { c.work[i%len(c.work)](s) })
				total.Acknowledged, total.Failed = total.Acknowledged+report.Acknowledged, total.Failed+report.Failed
				total.StoredTwice, total.Lost = append(total.StoredTwice, report.StoredTwice...), append(total.Lost, report.Lost...)
			}
			t.Logf("FIGURE %s, %d times: %s", name, *orderMovesFlag*len(c.work), total)

			if c.options.Hot && total.Failed > 0 {
				t.Errorf("users of a hot pair have seen errors: %s", total)
			}
			if events := s.run(s.owner(), "hactl events"); strings.Contains(events, "a request running") {
				t.Error("an event reports a cut request, although all requests are short")
			}
		})
	}
}
