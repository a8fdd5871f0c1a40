// Package textfile turns the bytes of a file that a person has saved into text.
package textfile

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrTooLong is wrapped by the error for input past its limit.
var ErrTooLong = errors.New("the input is too large")

// Decode removes a byte order mark, and converts UTF-16 with such a mark to UTF-8. Windows PowerShell writes both forms.
// Content without a mark stays as it is.
func Decode[T string | []byte](content T) T {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), []byte(content)) // Invalid UTF-16 becomes U+FFFD.
	return T(text)
}

// Read returns the decoded input. It fails as soon as it has read more than maxBytes.
func Read(r io.Reader, maxBytes int) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(r, int64(maxBytes)+1))
	if err != nil {
		return nil, err
	}
	if len(content) > maxBytes {
		return nil, fmt.Errorf("%w: it is longer than %d bytes", ErrTooLong, maxBytes)
	}
	return Decode(content), nil
}

// ReadFile is like Read for a file, which may be a pipe. Each error names the file.
func ReadFile(name string, maxBytes int) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := Read(f, maxBytes)
	if errors.Is(err, ErrTooLong) {
		err = fmt.Errorf("%s: %w", name, err)
	}
	return text, err
}
