package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"hacluster/test/lab"
)

// exampleGroup is the name of the main group in all examples that Options.Example accepts.
const exampleGroup = "idm"

// readmeGroup is the name that the group gets from the steps of the README.
const readmeGroup = "tomcat10"

func (c *Cluster) mainGroupName() string {
	if c.opts.Example != "" {
		return exampleGroup
	}
	return Group
}

// These are the secrets that the examples tell the administrator to create.
const (
	ajpSecret          = "b3f1c09d5a7e4862"
	statusPagePassword = "5d41a7c9e03b"
	sessionKey         = "0123456789abcdef0123456789abcdef"
)

// readExampleFile returns a file of Options.Example with the lab's addresses substituted, or "" if it does
// not exist.
func (c *Cluster) readExampleFile(name string) (string, error) {
	text, err := os.ReadFile(filepath.Join(moduleRoot(), "examples", c.opts.Example, name))
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	addr := func(node int) string { return c.Lab.Node(Nodes[node]).Addr(0).String() }
	return strings.NewReplacer("10.0.0.11", addr(0), "10.0.0.12", addr(1), "10.0.0.13", addr(2), "10.0.0.5/24",
		c.VIP.String()).Replace(string(text)), err
}

// setUpTomcat configures Tomcat on a node as the example's page in docs/setup describes.
func (c *Cluster) setUpTomcat(ctx context.Context, name string) error {
	s := c.systems[name]
	server, err := c.readExampleFile("server-" + name + ".xml")
	if err != nil {
		return err
	}
	errs := []error{s.WriteFile("/etc/tomcat10/server.xml", []byte(server), 0o644),
		s.WriteFile("/etc/default/tomcat10", []byte(tomcatOpts), 0o644), deployCounterApp(s, "/var/lib/tomcat10/webapps/idm"),
		s.WriteFile("/etc/had/balancer/password", []byte(statusPagePassword+"\n"), 0o600)}
	if strings.Contains(server, "tomcat.pem") {
		_, err = c.Shell(ctx, name, "sh", "-c", "cd /etc/tomcat10 && openssl req -x509 -newkey rsa:2048 -nodes -subj /CN="+
			c.Lab.Node(name).Addr(0).String()+" -days 30 -keyout key.pem -out tomcat-ca.pem 2>/dev/null && "+
			"cat key.pem tomcat-ca.pem > tomcat.pem && chgrp tomcat tomcat.pem && chmod 640 tomcat.pem")
		errs = append(errs, err)
	}
	_, err = c.Shell(ctx, name, "sh", "-c", fmt.Sprintf("printf 'ajp.secret=%s\\nsession.key=%s\\n' >> "+
		"/etc/tomcat10/catalina.properties && systemctl disable --quiet tomcat10 apache2", ajpSecret, sessionKey))
	return errors.Join(append(errs, err, c.setUpSecondTomcat(ctx, name))...)
}

// deployCounterApp installs the session counter application of the examples in dir.
func deployCounterApp(s *lab.System, dir string) (err error) {
	for _, f := range []string{"index.jsp", "health", "WEB-INF/web.xml"} {
		err = errors.Join(err, s.CopyIn(filepath.Join(moduleRoot(), "examples/tomcat-sessions/counter", f),
			filepath.Join(dir, f)))
	}
	return err
}

// setUpSecondTomcat configures the Tomcat instance "operator" on a node, if the example has one.
func (c *Cluster) setUpSecondTomcat(ctx context.Context, name string) error {
	server, err := c.readExampleFile("operator-" + name + ".xml")
	if err != nil || server == "" {
		return err
	}
	unit, err := c.readExampleFile("tomcat-operator.service")
	if err != nil {
		return err
	}
	const base = "/var/lib/tomcat-operator"
	s := c.systems[name]
	if _, err := c.Shell(ctx, name, "sh", "-c", "install -d -o tomcat -g tomcat "+base+" "+base+"/webapps "+base+"/logs "+
		base+"/work && cp -a /etc/tomcat10 "+base+"/conf"); err != nil {
		return err
	}
	return errors.Join(s.WriteFile(base+"/conf/server.xml", []byte(server), 0o644), deployCounterApp(s, base+"/webapps/operator"),
		s.WriteFile("/etc/systemd/system/tomcat-operator.service", []byte(unit), 0o644))
}

// setUpHTTPD configures Apache on a node, if the example uses it.
func (c *Cluster) setUpHTTPD(ctx context.Context, name string, start bool) error {
	conf, err := c.readExampleFile("tomcat.conf")
	if err != nil || conf == "" {
		return err
	}
	site, err := os.ReadFile(filepath.Join(moduleRoot(), "examples/tomcat-mod_jk/site.conf"))
	if err != nil {
		return err
	}
	s := c.systems[name]
	modules := "a2enmod -q ssl && "
	if strings.Contains(conf, "balancer://") {
		modules = "a2dismod -q jk && a2enmod -q ssl headers proxy_balancer lbmethod_bybusyness proxy_ajp proxy_http && "
	}
	err = errors.Join(s.WriteFile("/etc/apache2/conf-enabled/tomcat.conf", []byte(conf), 0o644),
		s.WriteFile("/etc/apache2/ajp-secret.conf", []byte("Define ajp_secret "+ajpSecret+"\n"), 0o600),
		s.WriteFile("/etc/apache2/sites-enabled/000-default.conf", site, 0o644),
		s.WriteFile("/etc/sysctl.d/50-tomcat.conf", []byte("net.ipv4.tcp_keepalive_time = 5\n"+
			"net.ipv4.tcp_keepalive_intvl = 1\nnet.ipv4.tcp_keepalive_probes = 16\n"), 0o644))
	if err != nil {
		return err
	}
	then := "sysctl --quiet --load=/etc/sysctl.d/50-tomcat.conf"
	if start {
		then += " && systemctl restart apache2"
	}
	if strings.Contains(conf, "tomcat-ca.pem") {
		if err := c.trustTomcats(ctx, name); err != nil {
			return err
		}
	}
	if err := c.installSiteCertificate(ctx, name); err != nil {
		return err
	}
	_, err = c.Shell(ctx, name, "sh", "-c", modules+"cd /etc/apache2 && "+
		"htpasswd -bcB had.passwd had "+statusPagePassword+" && apache2ctl configtest && "+then)
	return err
}

// exampleCertificate holds the key and certificate of the site in the examples. All Apache servers present the same one.
var exampleCertificate struct {
	sync.Mutex
	pem string
}

func (c *Cluster) installSiteCertificate(ctx context.Context, name string) error {
	exampleCertificate.Lock()
	defer exampleCertificate.Unlock()
	if exampleCertificate.pem == "" {
		created, err := c.Shell(ctx, name, "sh", "-c",
			"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=idm.example.org -days 30 -keyout - 2>/dev/null")
		if err != nil {
			return err
		}
		exampleCertificate.pem = created + "\n"
	}
	return c.systems[name].WriteFile("/etc/apache2/idm.pem", []byte(exampleCertificate.pem), 0o600)
}

// trustTomcats makes Apache trust the self-signed certificates of both Tomcats.
func (c *Cluster) trustTomcats(ctx context.Context, name string) error {
	trusted := ""
	for _, node := range members {
		cert, err := c.Shell(ctx, node, "cat", "/etc/tomcat10/tomcat-ca.pem")
		if err != nil {
			return err
		}
		trusted += cert + "\n"
	}
	return c.systems[name].WriteFile("/etc/apache2/tomcat-ca.pem", []byte(trusted), 0o644)
}

// setUpExample configures one node for Options.Example. If the cluster does not manage Apache, Apache runs on
// the witness.
func (c *Cluster) setUpExample(ctx context.Context, name string) error {
	text, err := c.readExampleFile("cluster.toml")
	if err != nil {
		return err
	}
	clusterManagesApache := strings.Contains(text, ApacheUnit)
	if name == "witness" {
		if clusterManagesApache {
			return nil
		}
		return c.setUpHTTPD(ctx, name, true)
	}
	if clusterManagesApache {
		err = c.setUpHTTPD(ctx, name, false)
	}
	return errors.Join(err, c.setUpTomcat(ctx, name))
}

// applicationURL returns the URL at which clients reach the example's application.
func (c *Cluster) applicationURL() (string, error) {
	conf, err := c.readExampleFile("tomcat.conf")
	if err != nil {
		return "", err
	}
	text, err := c.readExampleFile("cluster.toml")
	switch {
	case conf == "":
		return "http://" + netip.AddrPortFrom(c.VIP.Addr(), Port).String() + "/idm/", err
	case strings.Contains(text, `type = "address"`):
		return "https://" + c.VIP.Addr().String() + "/idm/", err
	}
	return "https://" + c.Lab.Node("witness").Addr(0).String() + "/idm/", err
}
