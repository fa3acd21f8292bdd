package hollow

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/clusterd/clusterd/registry/store/storetest"
)

// rawConfig is what the process of bare watchers is told.
type rawConfig struct {
	Endpoint        string
	Watchers, Units int
}

// serveWatchers is the floor's other process: etcd clients that watch a prefix
// each, and nothing else. Keys end in the number of what they stand for.
func serveWatchers(in io.Reader, out io.Writer) error {
	lines := bufio.NewReader(in)
	var config rawConfig
	if err := readJSON(lines, &config); err != nil {
		return err
	}
	reserve(config.Units)
	told := newStamps(config.Units)
	for i := range config.Watchers {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{config.Endpoint}, Logger: zap.NewNop()})
		if err != nil {
			return err
		}
		defer client.Close()
		watch := client.Watch(context.Background(), prefixOf(i), clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		if r := <-watch; r.Err() != nil {
			return r.Err()
		}
		go func() {
			for r := range watch {
				for _, e := range r.Events {
					key := string(e.Kv.Key)
					n, _ := strconv.Atoi(key[strings.LastIndexByte(key, '/')+1:])
					told.now(n)
				}
			}
		}()
	}
	fmt.Fprintln(out, "true")
	return answer(lines, out, told, told, nil)
}

func prefixOf(watcher int) string { return fmt.Sprintf("/floor/%s/", machineID(watcher)) }

// serveBare is the floor's etcd: it has nothing of ours, and a process of its own,
// as a control machine's clusterd has. It writes keys as it is asked to, 100 in
// a guarded transaction and four of those in flight.
func serveBare(in io.Reader, out io.Writer) error {
	const batch = 100
	lines := bufio.NewReader(in)
	var dir string
	if err := readJSON(lines, &dir); err != nil {
		return err
	}
	config, err := bareConfig(dir)
	if err != nil {
		return err
	}
	server, err := embed.StartEtcd(config)
	if err != nil {
		return err
	}
	defer server.Close()
	<-server.Server.ReadyNotify()
	client := v3client.New(server.Server)
	defer client.Close()
	leader, err := client.Put(context.Background(), "/floor-leader", "me")
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%q\n", config.ListenClientUrls[0].Host)
	written := newStamps(0)
	for {
		var w order
		if err := readJSON(lines, &w); err != nil {
			return nil // it ends with its parent
		}
		written = newStamps(w.To)
		var g errgroup.Group
		g.SetLimit(4)
		for at := w.From; at < w.To; at += batch {
			g.Go(func() error {
				var ops []clientv3.Op
				for n := at; n < min(at+batch, w.To); n++ {
					written.now(n)
					ops = append(ops, w.put(n))
				}
				guard := clientv3.Compare(clientv3.CreateRevision("/floor-leader"), "=", leader.Header.Revision)
				_, err := client.Txn(context.Background()).If(guard).Then(ops...).Commit()
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return err
		}
		if err := json.NewEncoder(out).Encode(written.all()[w.From:]); err != nil {
			return err
		}
	}
}

func bareConfig(dir string) (*embed.Config, error) {
	config := embed.NewConfig()
	config.Dir = dir
	for _, urls := range [][2]*[]url.URL{{&config.ListenClientUrls, &config.AdvertiseClientUrls}, {&config.ListenPeerUrls, &config.AdvertisePeerUrls}} {
		*urls[0] = []url.URL{{Scheme: "http", Host: fmt.Sprintf("127.0.0.1:%d", storetest.FreePort())}}
		*urls[1] = *urls[0]
	}
	config.InitialCluster = config.Name + "=" + config.AdvertisePeerUrls[0].String()
	config.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
	return config, nil
}

// order is some keys to write, with a given number in a row for the same watcher. Without
// watchers they stand for units that are submitted.
type order struct{ From, To, Each, Watchers int }

// put writes a value that is about as long as an assignment, or as a unit's record.
func (o order) put(n int) clientv3.Op {
	if o.Watchers == 0 {
		return clientv3.OpPut("/floor-units/"+string(nameOf(n)), strings.Repeat("v", 170))
	}
	return clientv3.OpPut(prefixOf(n/o.Each%o.Watchers)+strconv.Itoa(n), strings.Repeat("v", 80))
}

// bare is an etcd with nothing of ours and its watchers, in processes of their own.
type bare struct {
	testing.TB
	server, watching *child
	watchers         int
	written          []int64
}

func newBare(tb testing.TB, watchers, units int) *bare {
	tb.Helper()
	b := &bare{TB: tb, watchers: watchers}
	b.server = startChild(tb, "bare", tb.TempDir())
	var address string
	check(tb, readJSON(b.server.out, &address))
	b.watching = startChild(tb, "raw", rawConfig{address, watchers, units})
	tb.Cleanup(b.end)
	var ready bool
	check(tb, readJSON(b.watching.out, &ready))
	return b
}

func (b *bare) end() {
	b.watching.kill()
	b.server.kill()
}

// deliver writes the keys from one number up to another and waits until all
// were told. It returns how long that took.
func (b *bare) deliver(from, to, each int) time.Duration {
	b.Helper()
	line, err := json.Marshal(order{from, to, each, b.watchers})
	check(b, err)
	now := ask[[]int64](b.server, string(line))
	b.written = append(b.written, now...)
	waitFor(b, "told by the bare etcd", to, time.Minute, func() int { return int(ask[[2]int64](b.watching, "count")[0]) })
	return time.Duration(ask[[2]int64](b.watching, "last")[0] - slices.Min(now))
}

// million is how long it takes to write a record for each of some units, and then to deliver
// another to one of the watchers. Nothing is decided or checked, and each watcher is woken once.
func million(tb testing.TB, watchers, units int) time.Duration {
	tb.Helper()
	b := newBare(tb, watchers, units)
	defer b.end()
	line, err := json.Marshal(order{To: units})
	check(b, err)
	begun := time.Now()
	ask[[]int64](b.server, string(line))
	return time.Since(begun) + b.deliver(0, units, max(1, units/watchers))
}

// latency is how long each key took from before its transaction until it was told.
func (b *bare) latency() []time.Duration {
	return between(b.written, ask[[2][]int64](b.watching, "stamps")[0])
}

// between are the times from one moment of each unit to the other.
func between(from, to []int64) []time.Duration {
	var all []time.Duration
	for i := range from {
		if from[i] > 0 && to[i] > 0 {
			all = append(all, time.Duration(to[i]-from[i]))
		}
	}
	return all
}
