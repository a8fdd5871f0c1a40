//go:build release

package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
)

// moto is a running instance of Moto, an open-source server that simulates the AWS API.
type moto struct {
	t   *testing.T
	url string
}

func startMoto(t *testing.T) moto {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m := moto{t: t, url: "http://" + listener.Addr().String()}
	listener.Close()
	server := exec.CommandContext(t.Context(), "moto_server", "-H", "127.0.0.1", "-p", fmt.Sprint(listener.Addr().(*net.TCPAddr).Port))
	server.Env = append(os.Environ(), "MOTO_EC2_LOAD_DEFAULT_AMIS=false")
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Wait() })
	testutil.EventuallyWithin(t, 3*time.Minute, "moto listens", func() bool {
		conn, err := net.Dial("tcp", listener.Addr().String())
		return err == nil && conn.Close() == nil
	})
	return m
}

// call sends a request to the EC2 API, and returns the text of each element of the response that has the given name.
func (m moto) call(query, element string) (values []string) {
	request, _ := http.NewRequest(http.MethodPost, m.url, strings.NewReader("Version=2016-11-15&Action="+query))
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=test/20260101/eu-west-1/ec2/aws4_request")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		m.t.Error(err)
		return nil
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		m.t.Errorf("%s: %s", query, body)
	}
	for _, match := range regexp.MustCompile("<"+element+">([^<]+)<").FindAllSubmatch(body, -1) {
		values = append(values, string(match[1]))
	}
	return values
}

func (m moto) addressesOf(networkInterface string) []string {
	return m.call("DescribeNetworkInterfaces&NetworkInterfaceId.1="+networkInterface, "privateIpAddress")
}

// announce runs an example as the instance with the given network interface would. moto has no instance metadata, so
// the test provides them.
func (m moto) announce(networkInterface, addresses, script string, args ...string) error {
	metadata := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		values := map[string]string{"region": "eu-west-1", "mac": "02:00:00:00:00:01", "interface-id": networkInterface}
		switch {
		case r.Method == http.MethodPut:
			fmt.Fprint(w, "token")
		case r.Header.Get("X-aws-ec2-metadata-token") != "token":
			w.WriteHeader(http.StatusUnauthorized)
		case path.Base(r.URL.Path) == "local-ipv4s":
			fmt.Fprint(w, strings.Join(m.addressesOf(networkInterface), "\n"))
		default:
			fmt.Fprint(w, values[path.Base(r.URL.Path)])
		}
	}))
	defer metadata.Close()
	cmd := exec.CommandContext(m.t.Context(), filepath.Join(moduleRoot(), "examples", "aws", script), args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HAD_ADDRESSES=" + addresses, "AWS_ENDPOINT_URL=" + m.url,
		"AWS_EC2_METADATA_SERVICE_ENDPOINT=" + metadata.URL, "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test",
		"AWS_MAX_ATTEMPTS=1"}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", script, err, out)
	}
	return nil
}

func TestAWSExamples(t *testing.T) {
	t.Parallel()
	needPrograms(t, "moto_server", "aws", "curl")
	m := startMoto(t)
	vpc := m.call("CreateVpc&CidrBlock=10.0.0.0/16", "vpcId")[0]
	subnet := m.call("CreateSubnet&CidrBlock=10.0.0.0/24&VpcId="+vpc, "subnetId")[0]
	table := m.call("CreateRouteTable&VpcId="+vpc, "routeTableId")[0]
	first := m.call("CreateNetworkInterface&PrivateIpAddress=10.0.0.11&SubnetId="+subnet, "networkInterfaceId")[0]
	second := m.call("CreateNetworkInterface&PrivateIpAddress=10.0.0.12&SubnetId="+subnet, "networkInterfaceId")[0]
	m.call("CreateRoute&DestinationCidrBlock=192.168.100.5/32&RouteTableId="+table+"&NetworkInterfaceId="+second, "return")

	for _, owner := range []string{first, second, second} { // a start, a failover and a repetition
		if err := m.announce(owner, "192.168.100.5", "aws-route", table); err != nil {
			t.Fatal(err)
		}
		if got := m.call("DescribeRouteTables&RouteTableId.1="+table, "networkInterfaceId"); !slices.Equal(got, []string{owner}) {
			t.Errorf("the route points to %v instead of %s", got, owner)
		}
		if err := m.announce(owner, "10.0.0.5", "aws-secondary-address"); err != nil {
			t.Fatal(err)
		}
		if got := m.addressesOf(owner); !slices.Contains(got, "10.0.0.5") {
			t.Errorf("%s has the addresses %v", owner, got)
		}
	}
	if m.announce(first, "192.168.100.5", "aws-route", "rtb-00000000", table) == nil {
		t.Error("aws-route succeeded although a route table does not exist")
	}
}
