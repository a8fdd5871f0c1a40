package witnessstore

import "testing"

func TestParseCredentials(t *testing.T) {
	for line, want := range map[string]string{
		"sv=1&sig=a%2Bb%3D":                "a+b=",
		"?sv=1&se=2030-01-01T00:00Z&sig=a": "a",
		"https://host/c?sv=1&sig=a":        "a",
		" ID:se/cr+et ":                    "se/cr+et",
		"https://host/c":                   "",
		"sv=1&se=2030-01-01T00:00Z":        "",
		"secret":                           "",
	} {
		c, err := parseCredentials(line)
		if got := c.sasToken.Get("sig") + c.accessKey.SecretAccessKey; got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v; want %q", line, got, err, want)
		}
	}
}

func FuzzParseCredentials(f *testing.F) {
	f.Add("https://host/c?sv=1&sig=a")
	f.Add("ID:secret")
	_, constant := parseCredentials("")
	f.Fuzz(func(t *testing.T, line string) {
		c, err := parseCredentials(line)
		if err != nil && err.Error() != constant.Error() {
			t.Errorf("the error depends on the secret: %v", err)
		}
		if err == nil && c.sasToken.Has("sig") == c.accessKey.HasKeys() {
			t.Errorf("want exactly one kind of credentials, got %+v", c)
		}
	})
}

func TestRegionOfHost(t *testing.T) {
	for host, want := range map[string]string{
		"bucket.s3.eu-central-1.amazonaws.com":        "eu-central-1",
		"s3.dualstack.us-gov-west-1.amazonaws.com":    "us-gov-west-1",
		"my-eu-west-2.s3.cn-north-1.amazonaws.com.cn": "cn-north-1",
		"nas.example.com":                             "us-east-1",
	} {
		if got := regionOfHost(host); got != want {
			t.Errorf("%s: got %s, want %s", host, got, want)
		}
	}
}
