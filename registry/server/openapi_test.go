package server

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
)

// strictDescription is the description, with the addition that answers have nothing that it
// doesn't know.
var strictDescription = sync.OnceValues(func() (*openapi3.T, error) {
	s, err := bareServer()
	if err != nil {
		return nil, err
	}
	var text map[string]any
	if err := json.Unmarshal(describe("test", s.table), &text); err != nil {
		return nil, err
	}
	for _, schema := range text["components"].(map[string]any)["schemas"].(map[string]any) {
		schema.(map[string]any)["additionalProperties"] = false
	}
	strict, err := json.Marshal(text)
	if err != nil {
		return nil, err
	}
	return openapi3.NewLoader().LoadFromData(strict)
})

// inspector checks everything that a server receives and answers in a test against
// its description.
type inspector struct {
	next http.Handler
	doc  *openapi3.T
	mu   sync.Mutex
	said []string
}

func inspect(t testing.TB, next http.Handler) http.Handler {
	t.Helper()
	doc, err := strictDescription()
	must(t, err)
	i := &inspector{next: next, doc: doc}
	t.Cleanup(func() {
		i.mu.Lock()
		defer i.mu.Unlock()
		for _, text := range i.said {
			t.Errorf("not as described: %s", text)
		}
	})
	return i
}

func (i *inspector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	taken, given := &start{}, &answerCopy{ResponseWriter: w, status: http.StatusOK}
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.TeeReader(r.Body, taken), r.Body}
	i.next.ServeHTTP(given, r)
	if err := i.check(r, taken, given); err != nil {
		i.mu.Lock()
		defer i.mu.Unlock()
		i.said = append(i.said, r.Method+" "+r.URL.Path+": "+err.Error())
	}
}

func (i *inspector) check(r *http.Request, taken *start, given *answerCopy) error {
	path := i.doc.Paths.Value(r.Pattern)
	if path == nil || path.GetOperation(r.Method) == nil {
		if given.status == http.StatusNotFound || given.status == http.StatusMethodNotAllowed {
			return nil
		}
		return fmt.Errorf("it is answered with %d", given.status)
	}
	call := path.GetOperation(r.Method)
	if given.status >= 300 {
		return given.isOne(call.Responses.Value("default").Value.Content)
	}
	response := call.Responses.Value(strconv.Itoa(given.status))
	if response == nil {
		return fmt.Errorf("status %d", given.status)
	}
	if call.RequestBody != nil && taken.String() != "{}" { // tests send {} when they only check rights
		if err := taken.isOne(call.RequestBody.Value.Content["application/json"]); err != nil {
			return fmt.Errorf("its body: %w", err)
		}
	}
	return given.isOne(response.Value.Content)
}

// start returns the beginning of a text that may be long.
type start struct {
	bytes.Buffer
	more bool
}

func (s *start) Write(p []byte) (int, error) {
	const kept = 100_000
	if s.more = s.more || s.Len()+len(p) > kept; s.more {
		return len(p), nil
	}
	return s.Buffer.Write(p)
}

// isOne checks a sequence of JSON values against a schema.
func (s *start) isOne(as *openapi3.MediaType) error {
	for values := json.NewDecoder(&s.Buffer); !s.more; {
		var value any
		if err := values.Decode(&value); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := as.Schema.Value.VisitJSON(value); err != nil {
			return err
		}
	}
	return nil
}

// answerCopy keeps what is answered.
type answerCopy struct {
	http.ResponseWriter
	start
	status int
}

func (a *answerCopy) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// Hijack is how the connection changes to another protocol.
func (a *answerCopy) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	a.status = http.StatusSwitchingProtocols
	return http.NewResponseController(a.ResponseWriter).Hijack()
}

func (a *answerCopy) WriteHeader(status int) {
	a.status = status
	a.ResponseWriter.WriteHeader(status)
}

func (a *answerCopy) Write(p []byte) (int, error) {
	_, _ = a.start.Write(p)
	return a.ResponseWriter.Write(p)
}

func (a *answerCopy) isOne(content openapi3.Content) error {
	kind, _, _ := strings.Cut(a.Header().Get("Content-Type"), ";")
	as := content[kind]
	if as == nil && (kind != "" || len(content) > 0) {
		return fmt.Errorf("status %d with %q", a.status, kind)
	}
	if as == nil || as.Schema.Value.Type.Is("string") {
		return nil
	}
	return a.start.isOne(as)
}
