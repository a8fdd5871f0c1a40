//go:build integration

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"hacluster/test/lab"
)

// shopTLSPort is the port that addTLSConnector adds. No probe checks it.
const shopTLSPort = 8443

// addTLSConnector lets Tomcat serve HTTPS with HTTP/1.1 and HTTP/2. It is a function for shopOptions.Prepare.
func addTLSConnector(s *shopSite) {
	certificate, key := s.newCertificate(90)
	connector := fmt.Sprintf(`<Connector port="%d" SSLEnabled="true" scheme="https" secure="true">`+
		`<UpgradeProtocol className="org.apache.coyote.http2.Http2Protocol"/><SSLHostConfig>`+
		`<Certificate certificateFile="conf/shop.crt" certificateKeyFile="conf/shop.key"/></SSLHostConfig></Connector>`, shopTLSPort)
	for _, node := range members {
		s.must(s.System(node).WriteFile("/etc/tomcat10/shop.crt", certificate, 0o644))
		s.must(s.System(node).WriteFile("/etc/tomcat10/shop.key", key, 0o640))
		s.runScript(node, fmt.Sprintf("cd /etc/tomcat10 && chgrp tomcat shop.key && sed -i '/<Service name/a %s' server.xml", connector))
	}
}

// newOrderSite returns a shop that takes orders on two ports: with HTTP and HTTPS in Tomcat, or in Tomcat and in Apache.
func newOrderSite(t *testing.T, o shopOptions) *shopSite {
	t.Helper()
	if !o.Apache {
		o.Prepare, o.ProtectFlags = addTLSConnector, "--url http://app.example:8080/shop/"
	}
	return newShopSite(t, o)
}

// orderURL returns the URL of the order page at the virtual IP.
func (s *shopSite) orderURL(scheme string, port uint16) string {
	return fmt.Sprintf("%s://%s%sorder.jsp", scheme, netip.AddrPortFrom(s.VIP.Addr(), port), s.Layout.URLPath)
}

// secureOrderURL returns the URL of the order page with HTTPS, for a site from newOrderSite.
func (s *shopSite) secureOrderURL() string {
	if s.Apache {
		return s.orderURL("https", 443)
	}
	return s.orderURL("https", shopTLSPort)
}

// startLedger starts the database for the orders. It runs until the test ends.
func (s *tomcatSite) startLedger() *lab.Ledger {
	ledger, err := lab.StartLedger(s.Lab.Client())
	s.must(err)
	s.t.Cleanup(func() { ledger.Close() })
	return ledger
}

// startBuyers starts users who order over HTTP and HTTPS until the test ends, for a site from newOrderSite.
func (s *shopSite) startBuyers() *lab.Ledger {
	ledger := s.startLedger()
	s.t.Cleanup(ledger.StartBuyers(s.orderURL("http", Port), 4))
	s.t.Cleanup(ledger.StartBuyers(s.secureOrderURL(), 4))
	return ledger
}

// expectOrdersStoredOnce performs planned work while users order, and returns what has happened to their orders.
func (s *shopSite) expectOrdersStoredOnce(ledger *lab.Ledger, work func()) lab.OrderReport {
	s.t.Helper()
	waitForOrders := func() {
		enough := ledger.CountAcknowledged() + 16
		s.within(shopWaitLimit, "the shop takes orders", func() (bool, string) { return ledger.CountAcknowledged() >= enough, "" })
	}

	// The orders afterwards include those that the users have repeated.
	waitForOrders()
	work()
	s.waitStandbyReady()
	waitForOrders()
	return s.expectNoOrderLostOrDoubled(ledger)
}

// expectNoOrderLostOrDoubled checks and returns the orders since the previous call.
func (s *shopSite) expectNoOrderLostOrDoubled(ledger *lab.Ledger) lab.OrderReport {
	s.t.Helper()
	report := ledger.TakeReport()
	s.t.Log(report)
	if len(report.StoredTwice)+len(report.Lost) > 0 {
		s.t.Errorf("%s: orders %v are stored twice, and %v are lost", report, report.StoredTwice, report.Lost)
	}
	return report
}

func TestColdSwitchoverStoresNoOrderTwice(t *testing.T) {
	t.Parallel()
	s := newOrderSite(t, shopOptions{})
	var result string
	report := s.expectOrdersStoredOnce(s.startBuyers(), func() { result = s.run(members[0], "hactl switchover --wait") })
	t.Log(result)

	// The users on the probed port wait on the new owner. The others keep trying to connect.
	status, err := s.Status(s.ctx)
	s.must(err)
	if held := status.Groups[0].Move.Held; report.Failed > 0 || held.Served == 0 || held.Served != held.Total() || !strings.Contains(result, "served") {
		t.Errorf("users have not waited for the start: %s, held connections %+v", report, held)
	}
}

// As with replicated sessions, the previous owner keeps serving its busy connections until the drain ends.
func TestHotSwitchoverStoresNoOrderTwice(t *testing.T) {
	t.Parallel()
	s := newOrderSite(t, shopOptions{Hot: true})
	s.run(members[0], `hactl config show | sed '/^standby/a close_idle_connections = false' >/root/new.toml && hactl apply /root/new.toml`)
	s.waitStandbyReady()

	command := fmt.Sprintf("hactl switchover --wait --drain-timeout %s", 12*time.Second)
	if report := s.expectOrdersStoredOnce(s.startBuyers(), func() { s.run(members[0], command) }); report.Failed > 0 {
		t.Errorf("users have seen errors: %s", report)
	}
}
