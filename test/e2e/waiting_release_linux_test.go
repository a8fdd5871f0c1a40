//go:build release

package e2e

import (
	"crypto/tls"
	"flag"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/test/lab"
)

var (
	waitingStartFlag  = flag.Duration("waiting.start", 38*time.Second, "by how much TestClientsWaitForAColdStart delays each start")
	waitingEventsFlag = flag.String("waiting.events", "", "regular expression for the events of TestClientsWaitForAColdStart")
)

// visitorInterval is the time between two new users on each of the two ports. During a start of 40 s, 1,000 users arrive.
const visitorInterval = 80 * time.Millisecond

// tabsPage loads a page and submits a form again and again for each shop, each time in a new frame. A frame that has left
// the origin without a message from lab.OrderPage shows an error. Firefox also abandons some requests without showing one.
const tabsPage = `<body><script type="module">
const sleep = milliseconds => new Promise(done => setTimeout(done, milliseconds))
const add = (tag, properties) => document.body.appendChild(Object.assign(document.createElement(tag), properties))
const browser = navigator.userAgent.includes("Firefox") ? "Firefox" : "Chromium"
const confirmed = new Set()
addEventListener("message", event => confirmed.add(event.data))

async function browse(shop, method) {
  const client = [browser, method, new URL(shop).protocol.slice(0, -1)].join(" ")
  for (;;) {
    const query = await (await fetch("/order?client=" + client)).text()
    const number = new URLSearchParams(query).get("number")
    const frame = add("iframe", {name: number, hidden: true}), form = add("form", {method, action: shop + "?" + query, target: number})
    if (method == "POST") form.submit(); else frame.src = form.action
    for (const end = Date.now() + 90_000; frame.contentDocument && Date.now() < end;) await sleep(200)
    for (let i = 0; i < 25 && !confirmed.has(number); i++) await sleep(200)
    await fetch("/result?ok=" + confirmed.has(number) + "&" + query)
    frame.remove(), form.remove()
    await sleep(1000 + Math.random() * 3000)
  }
}
for (const shop of new URLSearchParams(location.search).getAll("shop")) browse(shop, "GET"), browse(shop, "POST")
</script>`

// A coldEvent starts Tomcat once. Its functions may return before that start has ended.
type coldEvent struct {
	name             string
	isFailure        bool
	onPair, onSingle func(*shopSite) // onSingle is nil if a single server has no such event.
}

var coldEvents = []coldEvent{
	{name: "switchover", onPair: func(s *shopSite) { s.run(s.owner(), "hactl switchover --yes --wait") }},
	{name: "deployment", onPair: func(s *shopSite) { s.run(members[0], s.deployCommand(2)) },
		onSingle: func(s *shopSite) {
			s.run(members[0], fmt.Sprintf("systemctl stop %s && cp %s %s && systemctl start %[1]s",
				s.Layout.Unit, s.writeVersion(members[0], 2), s.Layout.Archive))
		}},
	{name: "restart", onPair: func(s *shopSite) { s.run(s.owner(), "hactl resource restart tomcat --yes") },
		onSingle: func(s *shopSite) { s.run(members[0], "systemctl restart "+s.Layout.Unit) }},
	{name: "patch", onPair: func(s *shopSite) {
		s.must(s.reboot(s.ctx, s.owner(), "hactl", "node", "patch", "--reboot", "--", "true"))
	}, onSingle: func(s *shopSite) { s.must(s.reboot(s.ctx, members[0], "systemctl", "reboot")) }},
	{name: "crash", isFailure: true, onPair: func(s *shopSite) { s.must(killService(s.ctx, s.Cluster, s.owner())) },
		onSingle: func(s *shopSite) { s.must(killService(s.ctx, s.Cluster, members[0])) }},
	{name: "power cut", isFailure: true, onPair: func(s *shopSite) {
		dead := s.owner()
		s.must(s.Lab.Node(dead).PowerCut())
		s.within(shopWaitLimit, "the standby serves", func() (bool, string) {
			_, err := s.viewAt(s.VIP.Addr().String())
			return err == nil, fmt.Sprint(err)
		})
		s.must(s.PowerOn(dead))
	}},
}

// A waitingSite is a shop with users on an HTTP port and an HTTPS port.
type waitingSite struct {
	*shopSite
	isSingle      bool
	plain, secure netip.AddrPort
	ledger        *lab.Ledger
}

func newWaitingShop(t *testing.T, hasApache, isSingle bool) *waitingSite {
	options := shopOptions{Prepare: addTLSConnector, ProtectFlags: fmt.Sprintf("--url https://app.example:%d/shop/", shopTLSPort)}
	plain, secure := uint16(Port), uint16(shopTLSPort)
	if hasApache {
		plain, secure = 80, 443
		options = shopOptions{Apache: true, Prepare: func(s *shopSite) {
			enableHTTP2(s)
			for _, node := range members {
				s.runScript(node, "echo ProxyPass /shop/ http://127.0.0.1:8080/shop/ retry=0 >/etc/apache2/conf-enabled/shop.conf")
			}
		}}
	}

	s := &waitingSite{isSingle: isSingle}
	var address netip.Addr
	if isSingle {
		s.shopSite = newUnprotectedShop(t, options)
		address = s.Lab.Node(members[0]).Addr(0)
	} else {
		s.shopSite = newShopSite(t, options)
		address = s.VIP.Addr()
	}
	if !isSingle && !hasApache {
		const probe = `[[group.resource.probe]]\nname = "plain"\ntype = "http"\nurl = "http://127.0.0.1:8080/shop/"\n`
		s.run(members[0], `hactl config show | sed '0,/^\[\[group.resource.probe/s||`+probe+`&|' >/root/new.toml && hactl apply /root/new.toml`)
		s.waitStandbyReady()
	}
	s.plain, s.secure, s.ledger = netip.AddrPortFrom(address, plain), netip.AddrPortFrom(address, secure), s.startLedger()
	s.setFlagValue(flagStartTime, waitingStartFlag.Milliseconds())
	return s
}

// startUsers returns when every kind of user has received a confirmation. The users stay until the test ends.
func (s *waitingSite) startUsers() {
	pages := []string{fmt.Sprintf("http://%s/shop/order.jsp", s.plain), fmt.Sprintf("https://%s/shop/order.jsp", s.secure)}
	s.startBrowserBuyers(s.ledger, s.chromiumCommand, tabsPage, pages...)
	s.startBrowserBuyers(s.ledger, s.firefoxTrusting(fmt.Sprintf("https://%s/shop/", s.secure)), tabsPage, pages...)
	for _, page := range pages {
		s.t.Cleanup(s.ledger.StartBuyers(page, 4))
		s.t.Cleanup(s.ledger.StartVisitors(page, visitorInterval))
	}

	const kinds = 2 + 2*4 // buyers, visitors, and four tabs in each browser
	working := map[string]bool{}
	s.within(shopWaitLimit, "all users work", func() (bool, string) {
		for _, order := range s.ledger.TakeReport().Orders {
			if order.Err == nil {
				working[order.Client] = true
			}
		}
		return len(working) == kinds, fmt.Sprint(working)
	})
}

// preconnect opens a connection that never carries a request, as browsers do in advance.
func (s *waitingSite) preconnect() {
	var conn net.Conn
	s.must(s.Lab.Client().Do(func() (err error) {
		conn, err = tls.Dial("tcp", s.secure.String(), &tls.Config{InsecureSkipVerify: true})
		return err
	}))
	s.t.Cleanup(func() { conn.Close() })
}

// waitStarted returns when a Tomcat has first completed a start after a time.
func (s *waitingSite) waitStarted(since time.Time) (started time.Time) {
	s.within(shopWaitLimit, "Tomcat has started", func() (bool, string) {
		for _, node := range members {
			line, _ := s.Shell(s.ctx, node, "sh", "-c",
				fmt.Sprintf("journalctl -o short-unix -t tomcat10 --since @%d | grep 'Server startup in'", since.Unix()))
			first, _, _ := strings.Cut(line, " ")
			if seconds, err := strconv.ParseFloat(first, 64); err == nil {
				started = time.UnixMilli(int64(1000 * seconds))
			}
		}
		return !started.IsZero(), ""
	})
	return started
}

// measure reports what the users lose in an event.
func (s *waitingSite) measure(event coldEvent, cause func(*shopSite)) {
	s.preconnect()
	s.ledger.TakeReport()
	began := time.Now()
	cause(s.shopSite)
	started := s.waitStarted(began)
	if !s.isSingle {
		s.waitStandbyReady()
	}
	clock.Sleep(s.ctx, time.Until(started.Add(10*time.Second))) // Users who arrive now compete with those who have waited.
	s.must(s.ledger.WaitResults(s.ctx))
	report := s.ledger.TakeReport()

	var waited int
	var longest, lastAnswer time.Duration
	failed := map[string]int{}
	var unexpected []string
	for _, order := range report.Orders {
		if order.Err == nil && order.Began.Before(started) && order.Ended.After(started) {
			waited++
			longest, lastAnswer = max(longest, order.Ended.Sub(order.Began)), max(lastAnswer, order.Ended.Sub(started))
		}
		if order.Err == nil {
			continue
		}

		failed[order.Client]++
		isInFlight := event.isFailure && order.Began.Before(began.Add(2*time.Second))
		// Firefox repeats a request of HTTP/2 only after a GOAWAY frame that names an earlier one as the last.
		isNotRepeated := order.Client == "Firefox POST https" || order.Client == "Firefox GET https" && event.name == "power cut"
		if !isInFlight && (!isNotRepeated || s.ledger.IsStored(order.Number)) {
			if cause, ok := order.Err.(*url.Error); ok {
				order.Err = cause.Err
			}
			unexpected = append(unexpected, fmt.Sprintf("%s from %.1f to %.1f s: %v", order.Client, order.Began.Sub(began).Seconds(),
				order.Ended.Sub(began).Seconds(), order.Err))
		}
	}
	s.t.Logf("FIGURE %s, %s: %s; failed: %v; %d waited, at most %.1f s; Tomcat started after %.1f s, and the last of them was answered %.1f s later",
		s.t.Name(), event.name, report, failed, waited, longest.Seconds(), started.Sub(began).Seconds(), lastAnswer.Seconds())

	if s.isSingle {
		if len(failed) == 0 {
			s.t.Errorf("%s: the users do not notice the errors of a single server", event.name)
		}
		return
	}
	if len(unexpected) > 0 {
		s.t.Errorf("%s: %d requests of %v have failed, such as:\n%s\n...\n%s", event.name, len(unexpected), slices.Sorted(maps.Keys(failed)),
			strings.Join(unexpected[:min(len(unexpected), 10)], "\n"), strings.Join(unexpected[max(len(unexpected)-5, 0):], "\n"))
	}
	if len(report.Lost) > 0 || len(report.StoredTwice) > 0 && event.name != "power cut" {
		s.t.Errorf("%s: orders %v are stored twice, and %v are lost", event.name, report.StoredTwice, report.Lost)
	}
}

// Chromium, Firefox, users who keep their connections and a stream of new users order over HTTP and HTTPS.
func TestClientsWaitForAColdStart(t *testing.T) {
	skipWithoutProgram(t, "chromium")
	skipWithoutProgram(t, "firefox-esr")
	for _, system := range []string{"pair", "single"} {
		for _, front := range []string{"Tomcat", "Apache"} {
			t.Run(front+"-"+system, func(t *testing.T) {
				t.Parallel()
				s := newWaitingShop(t, front == "Apache", system == "single")
				s.startUsers()
				for _, event := range coldEvents {
					cause := event.onPair
					if s.isSingle {
						cause = event.onSingle
					}
					if cause != nil && regexp.MustCompile(*waitingEventsFlag).MatchString(event.name) {
						s.measure(event, cause)
					}
				}
			})
		}
	}
}
