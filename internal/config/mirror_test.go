package config

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

func TestInvalidMirrors(t *testing.T) {
	const mirror = "mirrored_data = ['/srv/a']\n"
	for _, c := range []struct{ group, resource, want string }{
		{"mirrored_data = ['/etc']\n", "", "belong to each machine"},
		{"mirrored_data = ['/usr/share/app']\n", "", "belong to each machine"},
		{"mirrored_data = ['/srv/a/b', '/srv/a']\n", "", "overlaps"},
		{mirror + "shared_data = ['/srv']\n", "", "lists /srv in shared_data"},
		{mirror + "local_data = ['/srv/a']\n", "", "already listed"},
		{mirror + "mirror_max_age = '-1s'\n", "", "mirror_max_age"},
		{mirror + "mirror_max_age = '10s'\n", "", `at least "17.5s"`},
		{mirror + "standby = 'hot'\n", "run_on = 'every-node'\n", "no service that runs only on the owner"},
		{mirror, "deploy_dirs = ['/srv/a/lib']\n", "installs the files"},
		{mirror, "possible_owners = ['n1', 'n2', 'n3']\n", "at most two possible owners"},
		{mirror, "[[group]]\nname = 'c'\nmirrored_data = ['/srv/a/c']\nresource = [{name = 'c', type = 'systemd', unit = 'c'}]", "overlaps"},
	} {
		_, err := ParseCluster("", []byte(withGroupKeys(c.group)+c.resource), Environment{})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s%s: got %v, want %q", c.group, c.resource, err, c.want)
		}
	}
}

func TestThirdMemberLeavesAnAppliedMirrorReadable(t *testing.T) {
	text := []byte(withGroupKeys("mirrored_data = ['/srv/a']\n"))
	for _, isApplied := range []bool{false, true} {
		_, err := ParseCluster("", text, Environment{Members: []string{"n1", "n2", "n3"}, AlreadyApplied: isApplied})
		if (err == nil) != isApplied {
			t.Errorf("already applied: %t, error: %v", isApplied, err)
		}
	}
}

func TestOnlyAMirrorNeedsTheNewFormat(t *testing.T) {
	before := withGroupKeys("mirror_max_age = '0s'\nlocal_data = ['/srv/a', '/srv/a/cache']\nshared_data = ['/srv/ab']\n")
	after, err := DeclareData(strings.Replace(before, "mirror_max_age = '0s'\n", "", 1), "web", "/srv/a", MirroredData)
	if err != nil {
		t.Fatal(err)
	}
	old, next := mustParse(t, before), mustParse(t, after)
	if g := next.Groups[1]; !slices.Equal(g.LocalData, []string{"/srv/a/cache"}) || g.MirrorMaxAge != time.Minute {
		t.Errorf("local_data is %q, and mirror_max_age is %s", g.LocalData, g.MirrorMaxAge)
	}
	if was, is := (cluster.State{Policy: old.Policy()}).Format(), (cluster.State{Policy: next.Policy()}).Format(); was >= cluster.Format24 || is != cluster.Format24 {
		t.Errorf("the format goes from %d to %d", was, is)
	}
	if restarts := RequiredRestarts(old, next); len(restarts) > 0 {
		t.Errorf("the declaration restarts %v", restarts)
	}
}
