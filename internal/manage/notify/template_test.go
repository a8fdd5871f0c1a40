package notify

import (
	"runtime"
	"strings"
	"testing"
)

// None of these templates writes anything, so the limit of the output does not stop them.
func TestTemplateCannotExhaustMemory(t *testing.T) {
	const megabyte = `{{$a := printf "%999999d" 1}}`
	for name, text := range map[string]string{
		"doubling":          `{{$a := "12345678"}}` + strings.Repeat(`{{$a = print $a $a}}`, 25),
		"escaping":          `{{$a := "\\"}}` + strings.Repeat(`{{$a = js $a}}{{$a = json $a}}`, 13),
		"many copies":       megabyte + strings.Repeat(`{{$b := html $a}}{{$c := urlquery $a}}{{$d := println $a}}`, 100),
		"many arguments":    megabyte + `{{$b := print` + strings.Repeat(" $a", 200) + `}}`,
		"repeated argument": megabyte + `{{$b := printf "` + strings.Repeat("%[1]s", 200) + `" $a}}`,
		"widths":            `{{$a := printf "` + strings.Repeat("%999999[1]d", 200) + `" 1}}`,
		"width as argument": `{{$a := printf "` + strings.Repeat("%[1]*[1]d", 200) + `" 999999}}`,
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := CheckTemplate(text, nil, false)
		runtime.ReadMemStats(&after)
		if used := (after.TotalAlloc - before.TotalAlloc) >> 20; err == nil || !strings.Contains(err.Error(), "bytes of text") || used > 150 {
			t.Errorf("%s: allocated %d MB, with the error %.200v", name, used, err)
		}
	}
}

func TestTemplateFunctionsFormatText(t *testing.T) {
	const text = `{{printf "%-4s|%*d|id 123456789012" .Cluster 3 7}} {{print 1 2 | urlquery}} {{html "<"}} {{js "'"}} {{json .Group}}{{println}}`
	got, err := renderTemplate(text, sampleMessage(), nil)
	if want := `idm |  7|id 123456789012 1+2 &lt; \' "web"` + "\n"; got != want || err != nil {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}
