package notify

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"text/template"
)

// maxTemplateWork limits the bytes that the functions of one template may produce in total. The limit of the output is not
// enough, because a template can double a variable many times without writing it.
const maxTemplateWork = 4 * maxTemplateOutput

var errTooMuchWork = fmt.Errorf("the functions of the template would produce more than %d bytes of text", maxTemplateWork)

// A textBudget is the number of bytes that the functions of a template may still produce.
type textBudget struct{ left int }

// newTemplateFuncs returns the function json, and replaces each predefined function that produces text. The result is for
// one execution.
func newTemplateFuncs() template.FuncMap {
	budget := &textBudget{left: maxTemplateWork}
	limit := func(f func(...any) string) any {
		return func(args ...any) (string, error) {
			return budget.produce(sizeOf(args...), func() (string, error) { return f(args...), nil })
		}
	}
	return template.FuncMap{
		"print": limit(fmt.Sprint), "println": limit(fmt.Sprintln),
		"html": limit(template.HTMLEscaper), "js": limit(template.JSEscaper), "urlquery": limit(template.URLQueryEscaper),
		"printf": func(format string, args ...any) (string, error) {
			return budget.produce(estimateFormatted(format, args), func() (string, error) { return fmt.Sprintf(format, args...), nil })
		},
		"json": func(v any) (string, error) {
			return budget.produce(sizeOf(v), func() (string, error) {
				b, err := json.Marshal(v)
				return string(b), err
			})
		},
	}
}

// produce calls f if the estimated size of its result fits into the budget. Escapes can make the result a few times larger.
func (b *textBudget) produce(estimate int, f func() (string, error)) (string, error) {
	if estimate > b.left {
		return "", errTooMuchWork
	}
	text, err := f()
	b.left -= len(text)
	return text, err
}

// sizeOf returns the length of the values as text. It stops counting beyond maxTemplateWork.
func sizeOf(values ...any) (size int) {
	for _, v := range values {
		if size += len(fmt.Sprint(v)); size > maxTemplateWork {
			break
		}
	}
	return size
}

var (
	formatVerb  = regexp.MustCompile(`%[^a-zA-Z%]*`)
	formatWidth = regexp.MustCompile(`\*|[0-9]{1,8}`)
)

// estimateFormatted assumes that each verb prints the longest argument, as it can with an index. It stops counting beyond
// maxTemplateWork.
func estimateFormatted(format string, args []any) int {
	const maxWidth = 1_000_000 // Package fmt ignores a larger argument for *.
	longest := 0
	for _, arg := range args {
		longest = max(longest, sizeOf(arg))
	}

	size := len(format)
	for _, verb := range formatVerb.FindAllString(format, -1) {
		size += longest
		for _, digits := range formatWidth.FindAllString(verb, -1) {
			width, err := strconv.Atoi(digits)
			if err != nil {
				width = maxWidth
			}
			if size += width; size > maxTemplateWork {
				break
			}
		}
		if size > maxTemplateWork {
			break
		}
	}
	return size
}
