//go:build release

package guests

import (
	"fmt"
	"io"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/test/lab"
)

// addProbe gives the service an HTTP probe, so that its clients wait during each start.
func (s *site) addProbe(t *testing.T) {
	s.shell(t, peer, `sed -i 's|unit = "app.service",|& probe = [{ type = "http", url = "http://127.0.0.1:8080/" }],|' /cluster.toml`)
	await(t, "the configuration is applied", func() error {
		_, err := s.run(peer, "hactl --timeout 2m apply --yes /cluster.toml")
		return err
	})
}

// ufw admits only the cluster, the commands of the test and the service's port, and is reloaded while the clients wait.
func (s *site) testWaitingClientsBehindUFW(t *testing.T) {
	s.shell(t, guest, fmt.Sprintf("ufw allow in on eth2; ufw allow from %s; ufw allow from %s; ufw allow 8080/tcp",
		s.lab.Node(peer).Addr(0), s.lab.Node(witness).Addr(0)))
	s.shell(t, guest, "ufw --force enable")
	s.awaitReady(t)
	s.expectClientsWait(t, "ufw reload")
	s.shell(t, guest, "ufw disable")
}

func (s *site) testWaitingClients(t *testing.T) { s.expectClientsWait(t, "true") }

// expectClientsWait moves the group to the guest, where the start takes longer than clients try to connect. A script runs there
// meanwhile.
func (s *site) expectClientsWait(t *testing.T, script string) {
	const edit = "sed -i '%s' /etc/systemd/system/app.service; systemctl daemon-reload"
	s.shell(t, guest, fmt.Sprintf(edit, fmt.Sprintf("s/-name/-start-delay %s &/", lab.ConnectLimit+10*time.Second)))
	s.shell(t, peer, "hactl --timeout 2m switchover app --yes --to "+guest)
	s.awaitScript(t, "the service is starting", "pgrep -x testservice")

	var clients sync.WaitGroup
	defer clients.Wait()
	for _, vip := range s.vips {
		clients.Go(func() {
			response, err := lab.NewBrowser(s.lab.Client(), lab.Patience, lab.ConnectLimit).Get("http://" + netip.AddrPortFrom(vip, 8080).String())
			if err != nil {
				t.Error(err)
				return
			}
			defer response.Body.Close()
			if page, err := io.ReadAll(response.Body); !strings.Contains(string(page), "node="+guest) {
				t.Errorf("a client of %s gets %q, %v", vip, page, err)
			}
		})
	}
	s.shell(t, guest, script)
	s.shell(t, guest, fmt.Sprintf(edit, "s/-start-delay [^ ]* //"))
}
