package confirmwait

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// program is an answer's body. Its steps are sizes to send, pauses, and errors.
type program struct {
	res    *http.Response
	steps  []step
	closed chan struct{}
}

type step struct {
	after time.Duration
	bytes int
	err   error
}

func (p *program) Read(to []byte) (int, error) {
	s := &p.steps[0]
	select {
	case <-time.After(s.after):
	case <-p.closed:
		return 0, io.ErrClosedPipe
	}
	n := min(s.bytes, len(to))
	if s.after, s.bytes = 0, s.bytes-n; s.bytes > 0 {
		return n, nil
	}
	if p.steps = p.steps[1:]; s.err == io.EOF {
		p.res.Trailer.Set("Sum", "1")
	}
	return n, s.err
}

func (p *program) Close() error {
	close(p.closed)
	return nil
}

// pass returns what a client gets, with the points at which the answer waits.
func pass(length int64, steps []step, failingWait int) string {
	res := &http.Response{StatusCode: http.StatusOK, ContentLength: length, Trailer: http.Header{"Sum": nil}}
	p := &program{res, steps, make(chan struct{})}
	res.Body = p
	var story []string
	waits, passed := 0, 0
	held, err := Hold(res, 20*time.Millisecond, func() error {
		<-time.After(time.Second)
		story = append(story, fmt.Sprint("wait at ", passed))
		if waits++; waits == failingWait {
			return errors.New("lost")
		}
		return nil
	})
	if err != nil {
		<-p.closed
		return strings.Join(append(story, "refused: "+err.Error()), ", ")
	}
	defer held.Body.Close()
	story = append(story, "status"+held.Trailer.Get("Sum"))
	for n := 0; err == nil; passed += n {
		n, err = held.Body.Read(make([]byte, 32<<10))
	}
	return strings.Join(append(story, fmt.Sprint(passed, " ", err, " ", held.Trailer["Sum"])), ", ")
}

func TestHold(t *testing.T) {
	const soon, late = 10 * time.Millisecond, 500 * time.Millisecond
	end, broken := step{err: io.EOF}, errors.New("broken")
	for _, tt := range []struct {
		name        string
		length      int64
		steps       []step
		failingWait int
		want        string
	}{
		{"no body", 0, []step{end}, 0, "wait at 0, status, 0 EOF [1]"},
		{"a small body", 5, []step{{0, 5, io.EOF}}, 0, "wait at 0, status, 5 EOF [1]"},
		{"it is slow", 5, []step{{0, 2, nil}, {time.Minute, 3, nil}, end}, 0, "wait at 0, status, 5 EOF [1]"},
		{"it fills the buffer", 32768, []step{{0, 32768, nil}, end}, 0, "wait at 0, status, 32768 EOF [1]"},
		{"it is not confirmed", 5, []step{{0, 5, io.EOF}}, 1, "wait at 0, refused: lost"},
		{"it breaks off", 5, []step{{0, 2, broken}}, 0, "refused: broken"},

		{"one byte more", 32769, []step{{0, 32769, io.EOF}}, 0, "wait at 0, status, wait at 32768, 32769 EOF [1]"},
		{"its end follows its last byte", 40000, []step{{0, 40000, nil}, {late, 0, io.EOF}}, 0, "wait at 0, status, wait at 32768, 40000 EOF [1]"},
		{"its end is not confirmed", 40000, []step{{0, 40000, nil}, end}, 2, "wait at 0, status, wait at 32768, 32768 lost []"},
		{"an error follows its last byte", 40000, []step{{0, 40000, nil}, {0, 0, broken}}, 0, "wait at 0, status, 32768 broken []"},

		{"no length, and it ends soon", -1, []step{{0, 5, nil}, {soon, 5, nil}, end}, 0, "wait at 0, status, 10 EOF [1]"},
		{"it fills the buffer, too", -1, []step{{0, 32768, nil}, end}, 0, "wait at 0, status, 32768 EOF [1]"},
		{"it ends during the first wait", -1, []step{{0, 5, nil}, {late, 0, io.EOF}}, 0, "wait at 0, status, wait at 5, 5 EOF [1]"},
		{"it goes on later", -1, []step{{0, 5, nil}, {time.Minute, 7, nil}, end}, 0, "wait at 0, status, wait at 12, 12 EOF [1]"},
		{"it is large", -1, []step{{0, 100000, nil}, end}, 0, "wait at 0, status, wait at 100000, 100000 EOF [1]"},
		{"a read is under way at the refusal", -1, []step{{time.Hour, 0, io.EOF}}, 1, "wait at 0, refused: lost"},
		{"its trailers are not confirmed", -1, []step{{0, 5, nil}, {late, 0, io.EOF}}, 2, "wait at 0, status, wait at 5, 5 lost []"},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := pass(tt.length, tt.steps, tt.failingWait); got != tt.want {
				t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
			}
		})
	}
}
