package proxy

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/ingress"
)

// confirmingAlways routes shop.test with confirm=always, and shop.test/paid with confirm-get=yes as well.
func (r *rig) confirmingAlways(to ingress.Instance) {
	r.Helper()
	datasets := []ingress.Dataset{ordersIn(1)}
	r.options = options{
		"shop.test":      {Confirm: true, ConfirmAlways: true, Datasets: datasets},
		"shop.test/paid": {Confirm: true, ConfirmAlways: true, ConfirmGet: true, Datasets: datasets},
	}
	r.route(routes{"shop.test": {to}, "shop.test/paid": {to}})
}

func waitsBriefly(p *Proxy) { p.limits.wait = time.Second }

func TestAlways_APauseRefusesWritesUnsent(t *testing.T) {
	r := newRig(t, waitsBriefly)
	var requests atomic.Int64
	r.confirmingAlways(r.counting(&requests))
	r.primary.failsChecks.Store(true)
	res, err := r.h2.Post("https://shop.test/", "", nil)
	r.check(err)
	r.wantRefusal(describe(res, nil), cannotStore)
	r.want(res.Header.Get("Retry-After"), "5")
	r.wantRefusal(receive(r, r.start("GET", "/paid", "")), cannotStore)
	r.want(fmt.Sprint(requests.Load()), "0")
	r.untilLogged("its standby is silent")
	r.want(receive(r, r.start("GET", "/", "")), "200 a /")
}

func TestAlways_ALongFailoverAsksForARetry(t *testing.T) {
	r := newRig(t, waitsBriefly)
	r.confirmingAlways(r.named("a"))
	r.route(routes{"shop.test": {}})
	res, err := r.h2.Post("https://shop.test/", "", nil)
	r.check(err)
	r.wantRefusal(describe(res, nil), noInstance)
	r.want(res.Header.Get("Retry-After"), "5")
}

func TestAlways_AShortPauseFailsNothing(t *testing.T) {
	r := newRig(t)
	r.confirmingAlways(r.named("a"))
	r.primary.failsChecks.Store(true)
	answer := r.start("POST", "/", "order")
	r.untilWaiting(1)
	r.primary.answers <- nil
	r.primary.failsChecks.Store(false)
	r.want(receive(r, answer), "200 a / order")
}

func TestConfirm_AnswersWithoutAStandbyAreCounted(t *testing.T) {
	r := newRig(t)
	long := func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, 64<<10)) }
	r.confirming(r.instance("a", long), ordersIn(1))
	for count, isAlone := range []bool{false, true} {
		r.primary.isAlone.Store(isAlone)
		r.primary.answers <- nil
		r.primary.answers <- nil
		receive(r, r.start("POST", "/", ""))
		r.wantMetric(fmt.Sprint(`confirmed_alone_total{route="shop.test"} `, count))
	}
}

func TestConfirmGet_AllMethodsWait(t *testing.T) {
	r := newRig(t)
	r.confirmingAlways(r.named("a"))
	for _, method := range []string{"GET", "HEAD", "OPTIONS"} {
		r.primary.answers <- confirm.ErrLost
		r.want(receive(r, r.start(method, "/paid", ""))[:3], "504")
	}
	for target := range r.p.routing.Load().targets {
		r.want(fmt.Sprint(target.probesPage()), fmt.Sprint(target.path == "/"))
	}
}

func TestConfirmGet_IsNotRepeated(t *testing.T) {
	r := newRig(t)
	var requests atomic.Int64
	r.confirmingAlways(r.instance("a", func(w http.ResponseWriter, req *http.Request) {
		if requests.Add(1) > 1 {
			panic(http.ErrAbortHandler)
		}
		fmt.Fprint(w, req.TransferEncoding, req.Header["Content-Length"])
	}))
	r.primary.answers <- nil
	r.want(receive(r, r.start("GET", "/paid", "")), "200 [] []") // it leaves a connection to use again
	r.wantRefusal(receive(r, r.start("GET", "/paid", "")), noAnswer)
	r.want(fmt.Sprint(requests.Load()), "2")
}

func TestConfirm_ARepeatThatIsRefusedMayHaveTakenEffect(t *testing.T) {
	r := newRig(t, waitsBriefly)
	arrived := make(chan string, 1)
	crash := make(chan bool)
	a := r.instance("a", func(http.ResponseWriter, *http.Request) {
		arrived <- ""
		<-crash
		panic(http.ErrAbortHandler)
	})
	r.confirming(a, ordersIn(1))
	answer := r.start("DELETE", "/", "")
	receive(r, arrived)
	r.confirming(a, ordersIn(0))
	close(crash)
	r.wantRefusal(receive(r, answer), notConfirmed)
}
