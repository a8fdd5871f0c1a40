//go:build release

package e2e

import (
	"fmt"
	"math"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/test/lab"
)

// A holdSite is a shop with a private page that only the node itself may see.
type holdSite struct {
	*shopSite
	port            uint16
	public, private string // URLs
}

func newHoldSite(s *shopSite, scheme string, port uint16, privatePath string) holdSite {
	origin := fmt.Sprintf("%s://%s", scheme, netip.AddrPortFrom(s.VIP.Addr(), port))
	s.run(s.owner(), "curl -sSfk -d '' -o /dev/null "+origin+privatePath)
	return holdSite{shopSite: s, port: port, public: origin + s.Layout.URLPath, private: origin + privatePath}
}

// requestInBackground sends a request as a new user. The status is 0 if there is no response.
func (s holdSite) requestInBackground(url string) <-chan int {
	request, err := http.NewRequestWithContext(s.ctx, http.MethodPost, url, nil)
	s.must(err)
	request.Close = true
	status := make(chan int, 1)
	go func() {
		response, err := lab.NewBrowser(s.Lab.Client(), lab.Patience, lab.ConnectLimit).Do(request)
		if err != nil {
			s.t.Log(err)
			status <- 0
			return
		}
		response.Body.Close()
		status <- response.StatusCode
	}()
	return status
}

// beginHold runs a command on the owner that causes a start, and returns when the port is held. The start lasts until
// flagHoldStart is cleared.
func (s holdSite) beginHold(command string) {
	s.setFlag(flagHoldStart, members...)
	s.run(s.owner(), command)
	s.waitPortHeld()
}

func (s holdSite) waitPortHeld() {
	s.within(shopWaitLimit, "the port is held", func() (bool, string) {
		rules, err := s.Shell(s.ctx, s.owner(), "sh", "-c", "nft list map inet had-hold held4 && ! nft list table inet had-finish")
		return err == nil && strings.Contains(rules, fmt.Sprintf(". %d ", s.port)), rules
	})
}

// waitForWaitingClients returns when the status shows connections that wait. They must not count as served.
func (s *shopSite) waitForWaitingClients() {
	s.t.Helper()
	s.within(shopWaitLimit, "connections wait", func() (bool, string) {
		st, err := s.Status(s.ctx)
		_, isWaiting := MainGroup(st).FindNote(catalog.NoteConnectionsWaiting)
		if isWaiting && MainGroup(st).Availability == cluster.Up {
			s.t.Error("the group counts as up while its clients wait")
		}
		return err == nil && isWaiting, fmt.Sprint(MainGroup(st).Notes, err)
	})
}

// expectWaiting lets two clients wait for the start that a command causes, and calls meanwhile while they do.
func (s holdSite) expectWaiting(command string, meanwhile func()) {
	s.beginHold(command)
	public, private := s.requestInBackground(s.public), s.requestInBackground(s.private)
	s.waitForWaitingClients()
	meanwhile()

	s.clearFlag(flagHoldStart, members...)
	if public, private := <-public, <-private; public != http.StatusOK || private != http.StatusForbidden {
		s.t.Errorf("%s: the statuses are %d for the shop and %d for the private page", command, public, private)
	}
	s.waitNothingHeld()
}

func (s holdSite) waitNothingHeld() {
	s.waitStandbyReady()
	s.within(shopWaitLimit, "the table and the holder are gone", func() (bool, string) {
		tables := s.runScript(s.owner(), "nft list tables")
		return !strings.Contains(tables, "had-hold") && len(s.findProcesses(s.owner(), "had-hold")) == 0, tables
	})
}

// The private page is behind the valve that also protects Tomcat's Manager.
func TestWaitingClientsAreNeverLocal(t *testing.T) {
	t.Parallel()
	const addPrivatePage = `mkdir -p /var/lib/tomcat10/webapps/private/META-INF && cd /var/lib/tomcat10/webapps/private
		echo secret >index.html
		printf '%s\n' '<Context><Valve className="org.apache.catalina.valves.RemoteAddrValve" allow="127\..*|::1|0:0:0:0:0:0:0:1|VIP"/></Context>' \
			>META-INF/context.xml`
	s := newHoldSite(newShopSite(t, shopOptions{Prepare: func(s *shopSite) {
		for _, node := range members {
			s.runScript(node, strings.Replace(addPrivatePage, "VIP", s.VIP.Addr().String(), 1))
		}
	}}), "http", Port, "/private/")

	s.expectWaiting("hactl switchover --yes", func() {
		s.run(s.owner(), "nft flush ruleset && until nft list map inet had-hold held4 | grep -q 8080; do sleep 0.1; done && systemctl restart had")
		s.waitForWaitingClients()
	})
	s.expectWaiting("systemctl kill -s KILL "+s.Layout.Unit, func() {})

	// A stop by hand holds nothing, and clients are refused as on a single server.
	s.run(s.owner(), "systemctl stop "+s.Layout.Unit)
	s.waitGroupDown()
	if tables := s.run(s.owner(), "nft list tables"); strings.Contains(tables, "had-hold") {
		t.Error("connections are held after a stop by hand")
	}
}

// One member runs firewalld and the other ufw. Both admit only the known machines. Apache protects the private page with
// "Require local".
func TestWaitingClientsPassTheFirewall(t *testing.T) {
	t.Parallel()
	s := newHoldSite(newShopSite(t, shopOptions{Apache: true, Prepare: func(s *shopSite) {
		for _, node := range members {
			s.runScript(node, `echo secret >/var/www/private.html
				printf '%s\n' 'Alias /private /var/www/private.html' '<Location /private>' 'Require local' '</Location>' \
					>/etc/apache2/conf-enabled/private.conf`)
		}

		s.must(s.System(members[0]).InstallPackages(s.ctx, "firewalld", "netbase"))
		s.must(s.System(members[1]).InstallPackages(s.ctx, "ufw"))
		client := s.Lab.Client().Addr(0)
		for _, node := range Nodes {
			s.run(members[0], "firewall-offline-cmd --zone=trusted --add-source="+s.addr(node))
			s.run(members[1], "ufw allow from "+s.addr(node))
		}
		s.run(members[0], fmt.Sprintf(`firewall-offline-cmd --add-rich-rule='rule family=ipv4 source address=%s service name=https accept' &&
			systemctl restart firewalld && firewall-cmd --state`, client))
		s.run(members[1], fmt.Sprintf("ufw allow from %s to any port 443 proto tcp && ufw --force enable", client))
	}}), "https", 443, "/private")
	excluded := s.Lab.VIP(1)
	s.must(s.Lab.Client().AddAddr(excluded))

	// ufw admits everybody while it reloads, so the excluded client does not try at that time.
	expectExcluded := func(when string) {
		dialer := net.Dialer{Timeout: 3 * time.Second, LocalAddr: &net.TCPAddr{IP: excluded.Addr().AsSlice()}}
		s.must(s.Lab.Client().Do(func() error {
			if conn, err := dialer.Dial("tcp", netip.AddrPortFrom(s.VIP.Addr(), s.port).String()); err == nil {
				t.Errorf("%s, a client that the firewall excludes is held", when)
				return conn.Close()
			}
			return nil
		}))
	}
	for _, reload := range []string{"ufw reload", "firewall-cmd --reload"} {
		s.expectWaiting("hactl switchover --yes", func() {
			expectExcluded("before " + reload)
			s.run(s.owner(), reload)
			expectExcluded("after " + reload)
		})
	}
}

// In each case, the waiting client gets an error, its order is never executed, and the group still starts.
func TestFailureDuringAHoldExecutesNothing(t *testing.T) {
	t.Parallel()
	s := holdSite{shopSite: newShopSite(t, shopOptions{}), port: Port}
	ledger := s.startLedger()
	s.must(s.StartInstruments())
	s.must(s.Client.Close())
	began := time.Now()

	// expectFailure calls disturb with the new owner of a switchover, while a client waits there.
	expectFailure := func(what string, disturb func(owner string)) {
		s.beginHold("hactl switchover --yes")
		number, query := ledger.NewOrder("visitors", 0)
		status := s.requestInBackground(s.orderURL("http", Port) + "?" + query)
		s.waitForWaitingClients()
		disturb(s.owner())

		s.clearFlag(flagHoldStart, members...)
		got := <-status
		s.waitNothingHeld()
		s.expectView(s.viewOf(1))
		if got != 0 || ledger.IsStored(number) {
			t.Errorf("%s: the status is %d, and the order is stored: %t", what, got, ledger.IsStored(number))
		}
	}

	expectFailure("the holder hangs and is killed", func(owner string) {
		s.run(owner, "kill -STOP $(pgrep -x had-hold)")
		s.within(shopWaitLimit, "the agent gives up on the holder", func() (bool, string) {
			log, err := s.Journal(s.ctx, owner)
			return strings.Contains(log, "the process that holds connections failed"), fmt.Sprint(err)
		})
		s.killProcesses(owner, "had-hold")
	})

	expectFailure("the lease expires", func(owner string) {
		s.must(s.Lab.IsolateFromPeers(owner))
		s.within(shopWaitLimit, "the other member takes over", func() (bool, string) {
			next, err := s.Owner(s.ctx)
			return next == OtherMember(owner), fmt.Sprint(next, err)
		})
		s.waitPortHeld()
		s.must(s.Lab.Heal())
	})

	answers, err := s.Prober.Report(began)
	s.must(err)
	if len(answers.Overlaps) > 0 {
		t.Errorf("split brain: %+v", answers.Overlaps)
	}
}

// The stop of a failing service cuts requests that it has executed, and a browser repeats them as soon as its connection closes.
func TestRecoveryOfAFailingServiceStoresNoOrderTwice(t *testing.T) {
	t.Parallel()
	s := holdSite{shopSite: newShopSite(t, shopOptions{}), port: Port}
	s.shortenTimeouts(`failing_timeout = "15s"`, `recovery_wait = "5s"`)
	ledger, page := s.startLedger(), s.orderURL("http", Port)

	expectRecoveryOn := func(next string) {
		browser := lab.NewBrowser(s.Lab.Client(), lab.Patience, 0)
		_, quickQuery := ledger.NewOrder("buyers", 0)
		s.must(lab.PostOrder(s.ctx, browser, page+"?"+quickQuery, nil))
		number, stuckQuery := ledger.NewOrder("buyers", math.MaxInt64-1)
		result := make(chan error, 1)
		go func() { result <- lab.PostOrder(s.ctx, browser, page+"?"+stuckQuery, nil) }()
		s.within(shopWaitLimit, "the order is stored", func() (bool, string) { return ledger.IsStored(number), "" })

		owner := s.owner()
		s.setFlag(flagHoldStart, next)
		s.setFlag(flagDatabaseDown, owner)
		s.waitPortHeld()
		s.clearFlag(flagDatabaseDown, owner)
		s.clearFlag(flagHoldStart, next)
		s.expectView(s.viewOf(1))
		if err, report := <-result, ledger.TakeReport(); len(report.StoredTwice) > 0 || s.owner() != next {
			t.Errorf("from %s to %s, want %s: %s, and the browser gets: %v", owner, s.owner(), next, report, err)
		}
	}

	first := s.owner()
	expectRecoveryOn(OtherMember(first))
	s.run(first, "hactl node pause "+first)
	expectRecoveryOn(OtherMember(first))
}
