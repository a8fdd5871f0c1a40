package config

import (
	"strings"
	"testing"
	"time"
)

func TestFreezeTimeout(t *testing.T) {
	const (
		head = "name = 'c'\nnodes = ['a', 'b', 'c']\n[[group]]\nname = 'g'\n" +
			"[[group.resource]]\nname = 'app'\ntype = 'tomcat'\nunit = 'tomcat10.service'\n"
		mount  = "[[group.resource]]\nname = 'data'\ntype = 'systemd'\nunit = 'srv.mount'\n"
		script = "[[group.resource]]\nname = 'data'\ntype = 'script'\nstart = ['/a']\nstop = ['/b']\nstatus = ['/c']\n"
	)
	for _, c := range []struct {
		text    string
		want    time.Duration
		refused bool
	}{
		{"", 10 * time.Minute, false},
		{"freeze_timeout = '5m'\n", 5 * time.Minute, false},
		{"freeze_timeout = '0s'\n", 0, false},
		{"exclusive = false\n", 0, false},
		{mount, 0, false},
		{script, 0, false},
		{"freeze_timeout = '-1s'\n", 0, true},
		{"freeze_timeout = '5m'\nexclusive = false\n", 0, true},
		{"freeze_timeout = '5m'\n" + mount, 0, true},
		{script + "freeze_timeout = '5m'\n", 0, true},
	} {
		cluster, err := ParseCluster("cluster.toml", []byte(head+c.text), Environment{})
		if c.refused {
			if err == nil || !strings.Contains(err.Error(), "freeze_timeout") {
				t.Errorf("%q: error %v", c.text, err)
			}
			continue
		}
		if r, _ := cluster.Resource("g", "app"); err != nil || r.FreezeTimeout != c.want || r.Spec.FreezeTimeout != c.want {
			t.Errorf("%q: %s, %v; want %s", c.text, r.FreezeTimeout, err, c.want)
		}
	}
}
