package java

import (
	"strings"
	"testing"
)

func FuzzIsBrokenXML(f *testing.F) {
	for isBroken, texts := range map[bool][]string{
		true: {"", "\x00\x00\x00\x00", "<!-- a -->", "<Server><Service>", `<Server port="80`, "<a></b>", `<a url="x&y"/>`, "<a><!-- <!-- b --> --></a>",
			"\xff\xfe<\x00a\x00>\x00", "\xff\xfe", `<?xml version="1.0" encoding="UTF-16"?><a/>`,
			"\xff\xfe" + strings.Join(strings.Split(`<?xml version="1.0" encoding="UTF-8"?><a/>`, ""), "\x00") + "\x00"},
		false: {"<Server/>", "\ufeff<Server/>", `<?xml version="1.1"?><a>&#1;</a>`, `<?xml version="1.0" encoding="Shift_JIS"?><a>` + "\x83\x5c</a>",
			"\xff\xfe<\x00a\x00/\x00>\x00", "\xfe\xff\x00<\x00a\x00/\x00>", "\x4c\x6f\xa7\x94", "<\x00?\x00x\x00", "\xff\xfe\x00\x00<\x00\x00\x00",
			`<?xml version="1.0" encoding="Cp850"?><a/>`, `<!DOCTYPE a SYSTEM "a.dtd"><a b="&c;">&d;</a>`,
			`<!DOCTYPE a [<!ENTITY b SYSTEM "b.xml">]><a>&b;</a>`, "<p:a><![CDATA[<&]]></p:a>"},
	} {
		for _, text := range texts {
			if IsBrokenXML([]byte(text)) != isBroken {
				f.Errorf("%q is broken: %v", text, !isBroken)
			}
			f.Add([]byte(text))
		}
	}
	f.Fuzz(func(_ *testing.T, text []byte) { IsBrokenXML(text) })
}
