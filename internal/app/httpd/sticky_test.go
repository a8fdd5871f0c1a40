package httpd

import "testing"

func TestParseStickiness(t *testing.T) {
	jk := func(sticky string) string {
		return `<status><balancers><balancer sticky_session="` + sticky + `"><member/></balancer></balancers><result type="OK"/></status>`
	}
	proxy := func(element string) string {
		return "<manager><balancers><balancer>" + element + "<workers><worker/></workers></balancer></balancers></manager>"
	}
	for page, want := range map[string]Member{jk("True"): {}, jk("False"): {NotSticky: true}, proxy(""): {NotSticky: true},
		proxy("<stickysession>SID|sid</stickysession>"): {SessionCookie: "SID"}} {
		got, err := Parse([]byte(page))
		if err != nil || len(got) != 1 || got[0].NotSticky != want.NotSticky || got[0].SessionCookie != want.SessionCookie {
			t.Errorf("%s: %+v, %v", page, got, err)
		}
	}
}
