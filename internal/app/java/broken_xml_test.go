package java

import "testing"

func FuzzIsBrokenXML(f *testing.F) {
	for isBroken, texts := range map[bool][]string{
		true: {"", "\x00\x00\x00\x00", "<!-- a -->", "<Server><Service>", `<Server port="80`, "<a></b>", `<a url="x&y"/>`, "<a><!-- <!-- b --> --></a>"},
		false: {"<Server/>", "\ufeff<Server/>", `<?xml version="1.1"?><a>&#1;</a>`, `<?xml version="1.0" encoding="Shift_JIS"?><a>` + "\x83\x5c</a>",
			"\xff\xfe<\x00a\x00/\x00>\x00", "\xfe\xff\x00<\x00a\x00/\x00>", "\x4c\x6f\xa7\x94", `<!DOCTYPE a SYSTEM "a.dtd"><a b="&c;">&d;</a>`,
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
