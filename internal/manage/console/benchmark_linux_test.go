//go:build release

package console

import (
	"fmt"
	"slices"
	"testing"

	"github.com/chromedp/chromedp"

	"hacluster/internal/base/localsock"
	"hacluster/internal/manage/api"
)

// BenchmarkFirstPaint repeatedly opens an overview of 1,000 groups. It reports the median time from the
// request until the browser has painted the page.
func BenchmarkFirstPaint(b *testing.B) {
	browser, ca := startBrowser(b)
	port := freePort(b)
	one, _ := startConsole(b, ca, "tomcat1", "127.0.0.2", port)
	one.backend.Update(func(st *api.Status) {
		for g := st.Groups[0]; len(st.Groups) < 1000; st.Groups = append(st.Groups, g) {
			g.Name = fmt.Sprint("idm", len(st.Groups))
		}
	})
	ctx, end := chromedp.NewContext(browser)
	b.Cleanup(end)
	do(b, ctx, chromedp.EmulateViewport(1200, 900),
		chromedp.Navigate("https://127.0.0.2:"+port+"/#"+one.link(b, localCaller(localsock.Admin))),
		chromedp.WaitVisible(".matrix"))
	var shown, painted []float64
	for b.Loop() {
		do(b, ctx, chromedp.Reload())
		when := get(b, ctx, chromedp.Poll[[]float64](`(() => {
			const all = ["shown", "first-contentful-paint"].flatMap(n => performance.getEntriesByName(n).slice(0, 1))
			return all.length === 2 && all.map(e => e.startTime)
		})()`))
		shown, painted = append(shown, when[0]), append(painted, when[1])
	}
	slices.Sort(shown)
	slices.Sort(painted)
	b.ReportMetric(shown[len(shown)/2], "ms-drawn")
	b.ReportMetric(painted[len(painted)/2], "ms-painted")
}
