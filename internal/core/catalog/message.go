// Package catalog holds the sentences that explain the cluster to administrators: the kinds of incident (Kind) and the
// phrases that give the reason for a decision (Phrase). Other packages work with codes and arguments, and a sentence is
// built only when it is displayed. No code may read a sentence to learn a fact.
//
// The package is pure. Its tables are filled during initialization and never change afterwards.
//
// Any machine may display a message about any node, so the wording must suit both Linux and Windows, unless only one of
// them can raise the message. The affected node passes commands for its own system as arguments.
//
// # Templates
//
// In a template, {name} is replaced by an argument. {name:time} marks an argument that is a point in time, which can
// be displayed in the reader's time zone. {details} lists the nested messages, which otherwise follow at the end. Text
// between [[ and ]] is omitted if one of its arguments is empty. {name:and} joins the last two items of a list
// with "and". {name:or=word} is replaced by the word if the argument is empty.
//
// Backticks mark a command that an administrator should run. Any argument may hold text that a service has chosen, such
// as an exception or a file name, so its backticks are displayed as apostrophes. Only {advice} keeps them.
package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/timefmt"
)

// Code identifies an entry of the catalog. Codes are stable, because scripts and other versions rely on them.
type Code string

// Args holds the values for the placeholders of a template. It is never modified after it has been built.
type Args map[string]string

// Equal reports whether two sets of arguments are the same.
func (a Args) Equal(o Args) bool { return maps.Equal(a, o) }

// NewArgs builds Args from alternating names and values. Durations and times are formatted by package timefmt, and
// lists of strings are joined with commas. Empty values and zero times are left out.
func NewArgs(namesAndValues ...any) Args {
	if len(namesAndValues) == 0 {
		return nil
	}
	args := make(Args, len(namesAndValues)/2)
	for i := 0; i+1 < len(namesAndValues); i += 2 {
		if value := formatValue(namesAndValues[i+1]); value != "" {
			name, _ := namesAndValues[i].(string)
			args[name] = ValidText(value)
		}
	}
	return args
}

// maxTextBytes is the last defense against text from a service, because heartbeats, the Raft log and the status each repeat
// a message. Code that quotes such text should abbreviate it to a readable length.
const maxTextBytes = 4096

// ValidText replaces invalid UTF-8, as in a file name or the output of a program. JSON would replace it too, and the
// stored copy of a message would then never equal the original. It also truncates the text to 4 KiB.
func ValidText(text string) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	if len(text) <= maxTextBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxTextBytes-len("...")], "") + "..."
}

func formatValue(value any) string {
	switch v := value.(type) {
	case nil:
		return ""
	case string:
		return v
	case []string:
		return strings.Join(v, ", ")
	case time.Duration:
		return timefmt.Duration(v)
	case time.Time:
		if v.IsZero() {
			return ""
		}
		return timefmt.Timestamp(v)
	}
	return fmt.Sprint(value)
}

// A Phrase is the catalog entry for a Message.
type Phrase struct {
	Code Code
	// Text is a template. By convention it starts with a lowercase letter and has no final period, so that it can be
	// nested in another message.
	Text string
	// Remedy is an optional template with full sentences. If the message is the cause of an incident, this remedy
	// replaces the general one of the incident's Kind.
	Remedy string
}

var phrases = map[Code]Phrase{}

// phrase adds an entry to the catalog and returns its code.
func phrase(code Code, text string) Code { return phraseWithRemedy(code, text, "") }

func phraseWithRemedy(code Code, text, remedy string) Code {
	if _, exists := phrases[code]; exists {
		panic("catalog: duplicate phrase " + code)
	}
	phrases[code] = Phrase{Code: code, Text: text, Remedy: remedy}
	return code
}

// Phrases returns all phrases, sorted by code.
func Phrases() []Phrase {
	var all []Phrase
	for _, code := range slices.Sorted(maps.Keys(phrases)) {
		all = append(all, phrases[code])
	}
	return all
}

// A Message is a statement in the form of a code with arguments. The zero Message says nothing.
type Message struct {
	Code    Code      `json:"code,omitempty"`    // The stable name of the statement.
	Args    Args      `json:"args,omitempty"`    // The names and values that the statement refers to.
	Details []Message `json:"details,omitempty"` // Nested statements, such as the reasons for this one.
	// The statement in English. It is present in responses of the API, but it is not stored.
	Text string `json:"text,omitempty"`
}

// New returns the message with the given code. See NewArgs for the arguments.
func New(code Code, namesAndValues ...any) Message {
	return Message{Code: code, Args: NewArgs(namesAndValues...)}
}

// Quoted is the code of text from outside the core, such as an operating system error or the output of a probe.
var Quoted = phrase("quoted", "{text}")

// Quote wraps text from outside the core. It returns the zero Message for empty text.
func Quote(text string) Message {
	if text == "" {
		return Message{}
	}
	return Message{Code: Quoted, Args: Args{"text": ValidText(text)}}
}

// QuoteAll applies Quote to each text.
func QuoteAll(texts []string) []Message {
	var messages []Message
	for _, text := range texts {
		messages = append(messages, Quote(text))
	}
	return messages
}

// Strings returns the messages in English, with times in UTC.
func Strings(messages []Message) []string {
	var texts []string
	for _, m := range messages {
		texts = append(texts, m.String())
	}
	return texts
}

// WithRequester names the user who has made a request, if the phrase has a place for that name.
func (m Message) WithRequester(user string) Message {
	if user != "" && strings.Contains(phrases[m.Code].Text, "{requester}") {
		args := NewArgs("requester", user)
		maps.Copy(args, m.Args)
		m.Args = args
	}
	return m
}

// NamesRequester reports whether WithRequester has added a name, which a display then need not repeat.
func (m Message) NamesRequester() bool { return m.Args["requester"] != "" }

// Brief returns the message without the details that only follow it after a colon.
func (m Message) Brief() Message {
	if strings.HasSuffix(phrases[m.Code].Text, "[[: {details}]]") {
		m.Details = nil
	}
	return m
}

// Without returns a copy of the message that lacks the details with the code, at any depth.
func (m Message) Without(code Code) Message {
	details := m.Details
	m.Details = nil
	for _, detail := range details {
		if detail.Code != code {
			m.Details = append(m.Details, detail.Without(code))
		}
	}
	return m
}

// With returns a copy of the message with further details. It skips zero messages.
func (m Message) With(details ...Message) Message {
	m.Details = slices.DeleteFunc(slices.Concat(m.Details, details), Message.IsZero)
	return m
}

// IsZero reports whether the message says nothing.
func (m Message) IsZero() bool { return m.Code == "" && m.Text == "" }

// Equal reports whether two messages have the same code, arguments and details.
func (m Message) Equal(o Message) bool {
	return m.Code == o.Code && maps.Equal(m.Args, o.Args) && slices.EqualFunc(m.Details, o.Details, Message.Equal)
}

// String returns the message in English, with times in UTC.
func (m Message) String() string { return m.Format(nil) }

// A TimeFormat displays a point in time. Nil stands for timefmt.Timestamp.
type TimeFormat func(time.Time) string

// Format returns the message in English. For a code that only a later version knows, it returns Text, or else the
// code with its arguments.
func (m Message) Format(formatTime TimeFormat) string {
	p, known := phrases[m.Code]
	exception := slices.IndexFunc(m.Details, func(detail Message) bool { return detail.Code == LoggedException })
	switch {
	case known && exception >= 0: // The cause comes before the symptoms that the probes have seen.
		cause := m.Details[exception]
		m.Details = slices.Delete(slices.Clone(m.Details), exception, exception+1)
		return cause.Format(formatTime) + "; " + m.Format(formatTime)
	case known:
		template := p.Text
		if len(m.Details) > 0 && !strings.Contains(template, "{details}") {
			template += "; {details}"
		}
		return expand(template, m.values(formatTime), formatTime)
	case m.Text != "" || m.Code == "":
		return m.Text
	}
	return describeUnknown(m.Code, m.Args)
}

// Remedy returns the remedy of the message's phrase, or else the first one among its details, or else "". The
// message's own arguments take precedence over context.
func (m Message) Remedy(context Args, formatTime TimeFormat) string {
	if template := phrases[m.Code].Remedy; template != "" {
		return expand(template, merge(context, m.values(formatTime)), formatTime)
	}
	for _, detail := range m.Details {
		if remedy := detail.Remedy(merge(context, m.Args), formatTime); remedy != "" {
			return remedy
		}
	}
	return ""
}

// Sentence returns the message as a sentence.
func (m Message) Sentence(formatTime TimeFormat) string {
	if m.Code == Quoted { // Quoted text may start with a name.
		return m.Format(formatTime)
	}
	return Sentence(m.Format(formatTime))
}

// Explain returns the message as a sentence, followed by its remedy if it has one.
func (m Message) Explain(formatTime TimeFormat) string {
	return strings.TrimSpace(m.Sentence(formatTime) + " " + m.Remedy(nil, formatTime))
}

// Contains reports whether the message or one of its details, at any depth, has the code.
func (m Message) Contains(code Code) bool {
	return m.Code == code || slices.ContainsFunc(m.Details, func(detail Message) bool { return detail.Contains(code) })
}

// Rendered returns a copy of the message with Text filled in, for a response of the API.
func (m Message) Rendered() Message {
	m.Text = m.String()
	return m
}

// values returns the arguments together with the value of {details}.
func (m Message) values(formatTime TimeFormat) Args {
	if len(m.Details) == 0 {
		return m.Args
	}
	details := make([]string, len(m.Details))
	for i, detail := range m.Details {
		details[i] = detail.Format(formatTime)
	}
	return merge(m.Args, Args{"details": strings.Join(details, "; ")})
}

// merge returns the union of two sets of arguments. The second one takes precedence.
func merge(base, override Args) Args {
	merged := make(Args, len(base)+len(override))
	maps.Copy(merged, base)
	maps.Copy(merged, override)
	return merged
}

func describeUnknown(code Code, args Args) string {
	text := string(code)
	for _, name := range slices.Sorted(maps.Keys(args)) {
		text += fmt.Sprintf(" %s=%q", name, args[name])
	}
	return text
}

// Sentence capitalizes a phrase and ends it with a period. It must only be used for text that starts with an
// ordinary word, because names are case-sensitive.
func Sentence(text string) string {
	if text == "" {
		return ""
	}
	if first := text[0]; 'a' <= first && first <= 'z' {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	return strings.TrimSuffix(text, ".") + "."
}
