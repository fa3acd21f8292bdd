package confirmwait

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/ingress"
)

const callTime = 10 * time.Millisecond

var always = ingress.Route{Confirm: true, ConfirmAlways: true}

// strictWorld has a route with confirm=always, and primaries that answer by themselves.
type strictWorld struct {
	world
	failsChecks    atomic.Bool
	result         atomic.Value
	checks, waited atomic.Int64
}

func inStrictWorld(t *testing.T, test func(*strictWorld)) {
	synctest.Test(t, func(t *testing.T) {
		w := &strictWorld{world: world{T: t}}
		w.set = NewSet(w.answer)
		w.result.Store(confirm.Replicated)
		w.update(1, always, []string{"db@m1/1"})
		test(w)
		<-time.After(time.Minute) // a goroutine that is left then fails the test
	})
}

func (w *strictWorld) answer(ctx context.Context, d ingress.Dataset, call confirm.Call) (confirm.Result, error) {
	if d.Primary == "hung" {
		<-ctx.Done()
		return "", ctx.Err()
	}
	<-time.After(callTime)
	if !call.Check {
		w.waited.Store(int64(call.Waited))
		return w.result.Load().(confirm.Result), nil
	}
	w.checks.Add(1)
	if w.failsChecks.Load() {
		return "", errors.New("no standby")
	}
	return "", nil
}

// write makes a request, which must end as wanted, and at most one retry later than due.
func (w *strictWorld) write(want error, due time.Duration) {
	w.Helper()
	began := time.Now()
	ticket := w.set.Open()
	defer ticket.Close()
	ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
	defer cancel()
	err := ticket.AwaitNote(ctx, "s.test")
	if err == nil {
		err = ticket.Wait(ctx, confirm.WaitMax)
	}
	if took := time.Since(began); !errors.Is(err, want) || took < due || took > due+retryPause+3*callTime {
		w.Errorf("got %v after %v, want %v after %v", err, took, want, due)
	}
}

func TestAlways_SteadyWritesShareOneCheck(t *testing.T) {
	inStrictWorld(t, func(w *strictWorld) {
		var clients sync.WaitGroup
		for range 5 {
			clients.Go(func() {
				for range 20 {
					w.write(nil, 0)
					<-time.After(checkValidFor / 2)
				}
			})
		}
		clients.Wait()
		if n := w.checks.Load(); n != 1 {
			w.Errorf("%d checks", n)
		}
	})
}

func TestAlways_OnlyAStandbyConfirms(t *testing.T) {
	for _, result := range []confirm.Result{confirm.Alone, ""} {
		inStrictWorld(t, func(w *strictWorld) {
			w.result.Store(result)
			w.write(ErrTimeout, confirm.WaitMax)
			if waited := time.Duration(w.waited.Load()); waited < confirm.WaitMax-time.Second {
				w.Errorf("the holder was last told of a wait of %v", waited)
			}
			time.AfterFunc(time.Second, func() { w.result.Store(confirm.Replicated) })
			w.write(nil, time.Second)
		})
	}
}

func TestAlways_OnlyTheOwnerWeakensAHeldAnswer(t *testing.T) {
	inStrictWorld(t, func(w *strictWorld) {
		weakenIn := func(epoch uint64) {
			w.update(1, always, []string{"db@m1/1"})
			time.AfterFunc(time.Second, func() { w.update(epoch, ingress.Route{Confirm: true}, []string{"db@m1/1"}) })
		}
		w.result.Store(confirm.Alone)
		weakenIn(1)
		w.write(nil, time.Second)
		weakenIn(2) // a restore
		w.write(ErrTimeout, confirm.WaitMax)
	})
}

func TestAlways_Pauses(t *testing.T) {
	inStrictWorld(t, func(w *strictWorld) {
		w.failsChecks.Store(true)
		w.write(ErrLongPause, longPause)
		<-time.After(5 * time.Second)
		w.write(ErrLongPause, 0)

		<-time.After(time.Hour) // this may be another pause
		w.write(ErrLongPause, longPause)
		w.failsChecks.Store(false)
		<-time.After(retryPause)
		w.write(nil, 0)

		w.failsChecks.Store(true)
		<-time.After(checkValidFor)
		time.AfterFunc(9*time.Second, func() { w.failsChecks.Store(false) })
		w.write(nil, 9*time.Second)
	})
}

func TestAlways_AFailoverFailsNoWaitingRequest(t *testing.T) {
	inStrictWorld(t, func(w *strictWorld) {
		w.update(1, always, []string{"db@hung/1"})
		time.AfterFunc(5*time.Second, func() { w.update(1, always, []string{"db@hung/1?"}) })
		time.AfterFunc(9*time.Second, func() { w.update(1, always, []string{"db@m2/2"}) })
		w.write(nil, 9*time.Second)
	})
}

func TestAlways_WritesWaitForOneDataset(t *testing.T) {
	inStrictWorld(t, func(w *strictWorld) {
		uniting := always
		uniting.Uniting = true
		w.update(1, uniting, []string{"db@m1/1", "keys@m2/1"})
		time.AfterFunc(time.Second, func() { w.update(1, always, []string{"db@m1/1"}) })
		w.write(nil, time.Second)

		for range 2 {
			w.update(1, uniting, []string{"db@m1/1", "keys@m2/1"})
			<-time.After(longPause / 2)
		}
		w.write(ErrLongPause, 0)
	})
}
