package pool

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"
)

// BenchmarkQuotas compares pools with full and simple quotas to one without, in turns. A writer
// overwrites random pages of 8 KiB, and syncs after every eighth. A round takes a snapshot every
// two seconds, and deletes the one before.
//
//test:benchtime 5x
func BenchmarkQuotas(b *testing.B) {
	for _, history := range []int{2, 38} {
		b.Run(fmt.Sprint("snapshots=", history), func(b *testing.B) {
			none, full, simple := newWorkload(b, 0, history), newWorkload(b, enableQuotas, history), newWorkload(b, enableSimpleQuotas, history)
			for b.Loop() {
				for _, w := range []*workload{none, full, simple} {
					w.turn(b)
				}
			}
			b.ReportMetric(median(none.rates), "none-commits/s")
			b.ReportMetric(median(none.rounds)*1000, "none-ms/round")
			for name, w := range map[string]*workload{"full": full, "simple": simple} {
				b.ReportMetric(median(w.rates)/median(none.rates), name+"-commits-ratio")
				b.ReportMetric(median(w.rounds)/median(none.rounds), name+"-round-ratio")
			}
		})
	}
}

const enableSimpleQuotas = 4

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

type workload struct {
	pool          *Pool
	table         *os.File
	random        *rand.Rand
	rates, rounds []float64
}

const tableBytes, pageBytes = 128 << 20, 8 << 10

func newWorkload(b *testing.B, quotas uint64, history int) *workload {
	p, err := Open(newDir(b), "")
	must(b, err)
	must(b, p.Reserve(1<<30))
	if quotas != 0 {
		must(b, controlQuotas(open(b, p.Dir, os.O_RDONLY), quotas))
	}
	must(b, Create(p.Dir+"/live"))
	must(b, os.WriteFile(p.Dir+"/live/table", make([]byte, tableBytes), 0o600))
	w := &workload{pool: p, table: open(b, p.Dir+"/live/table", os.O_RDWR), random: rand.New(rand.NewPCG(1, 1))}
	for i := range history {
		must(b, w.commit(256))
		must(b, Snapshot(p.Dir+"/live", fmt.Sprint(p.Dir, "/history", i)))
	}
	must(b, Snapshot(p.Dir+"/live", p.Dir+"/round0"))
	return w
}

func (w *workload) commit(pages int) error {
	page := make([]byte, pageBytes)
	for range pages {
		if _, err := w.table.WriteAt(page, w.random.Int64N(tableBytes/pageBytes)*pageBytes); err != nil {
			return err
		}
	}
	return w.table.Sync()
}

func (w *workload) turn(b *testing.B) {
	var writer sync.WaitGroup
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	writer.Go(func() {
		began, commits := time.Now(), 0.0
		for ; ctx.Err() == nil; commits++ {
			if err := w.commit(8); err != nil {
				b.Error(err)
				break
			}
		}
		w.rates = append(w.rates, commits/time.Since(began).Seconds())
	})
	tick := time.Tick(2 * time.Second)
	for range 2 {
		<-tick
		began, n := time.Now(), len(w.rounds)
		must(b, Snapshot(w.pool.Dir+"/live", fmt.Sprint(w.pool.Dir, "/round", n+1)))
		must(b, Delete(fmt.Sprint(w.pool.Dir, "/round", n)))
		w.rounds = append(w.rounds, time.Since(began).Seconds())
	}
	stop()
	writer.Wait()
}

func open(t testing.TB, path string, flags int) *os.File {
	f, err := os.OpenFile(path, flags, 0o600)
	must(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}
