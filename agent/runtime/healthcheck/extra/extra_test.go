package extra

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// serve returns when the socket answers. The check of "hangs" sends on hanging, and lasts as long as the test.
func serve(t *testing.T, socket string, hanging chan<- bool) (stop func()) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	ended := make(chan error, 1)
	check := func(unit string) Result {
		if unit == "hangs" {
			hanging <- true
			<-t.Context().Done()
		}
		return Result{Failure: unit, GracePeriod: time.Hour, Retries: 7}
	}
	go func() { ended <- Serve(ctx, socket, check) }()
	stop = func() {
		cancel()
		<-ended
	}
	for {
		_, err := Ask(ctx, socket, "web")
		if err == nil {
			return stop
		}
		if !backoff.Sleep(ctx, time.Millisecond) {
			t.Fatal(err, <-ended)
		}
	}
}

func TestResultArrives(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	serve(t, socket, nil)() // it leaves its socket behind
	defer serve(t, socket, nil)()
	want := Result{Failure: "exit 1: a=\"b\"\n\xff\x00", GracePeriod: time.Hour, Retries: 7}
	if got, err := Ask(t.Context(), socket, want.Failure); got != want || err != nil {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
	if info, err := os.Stat(socket); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("other users may ask: %v, %v", info, err)
	}
}

func TestNoAnswerIsNoPass(t *testing.T) {
	for _, whoEnds := range []string{"server", "client"} {
		socket := filepath.Join(t.TempDir(), "s")
		hanging := make(chan bool)
		stop := serve(t, socket, hanging)
		ctx, cancel := context.WithCancel(t.Context())
		answer := make(chan error)
		go func() {
			_, err := Ask(ctx, socket, "hangs")
			answer <- err
		}()
		<-hanging
		if _, err := Ask(ctx, socket, "web"); err != nil {
			t.Errorf("beside a check that hangs: %v", err)
		}
		map[string]func(){"server": stop, "client": cancel}[whoEnds]()
		if <-answer == nil {
			t.Errorf("the %s has ended, and the check has passed", whoEnds)
		}
	}
}
