package outage

import (
	"net/netip"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
)

// A route fails in part if many of its requests keep failing while others work. No probe can show that, so
// only visitors are evidence, and the bad requests of one client must not count.
//
// Requests are counted in intervals. An interval is bad if enough of its requests have failed. The alarm
// begins when the bad intervals are many, far enough apart, and have a high rate of failures together. It ends
// only when the errors have paused for longer than chance would explain, so that it does not flicker.
const (
	intervalLength = 5 * time.Second
	rateWindow     = time.Minute // how long an interval is kept

	badShare   = 0.05 // of the requests of one interval
	alarmShare = 0.1  // of all requests since a bad interval

	badIntervalsMin = 4
	failuresMin     = 5

	// The alarm ends after quietMin without a bad interval, if failuresMissed would have been expected in that
	// time at the earlier rate, or if a series of failures has turned into one of successes. With fewer
	// requests, it ends after rateWindow.
	quietMin       = 20 * time.Second
	failuresMissed = 20

	// clientsTracked bounds the memory of an interval. Further clients count as one.
	clientsTracked = 16
)

// blame says what one failed request proves. The zero value is for a request that may just be a bad one.
type blame struct {
	// isCertain says that no client can have caused it: the same request has worked, or the ingress is at fault.
	isCertain bool
	// isOfCustomer says that the route has served its client. Such failures count once clientsMin clients have some.
	isOfCustomer bool
	// isOfHabit says that its client often succeeds with this method and path.
	isOfHabit bool
}

// interval has the requests of intervalLength.
type interval struct {
	began                     time.Time
	firstFailure, lastFailure time.Time
	served                    int
	certain                   int
	hasSeries                 bool                 // failuresMin requests in a row have failed
	ofCustomers               map[netip.Prefix]int // failures that are not certain, by client
	ofHabits                  int                  // those of ofCustomers that have isOfHabit
}

// rate has the recent reads, or writes, of a route that has failures. The zero value has none.
type rate struct {
	intervals []interval // the oldest first; none without a failure in rateWindow
	// lastFailure is when the latest request has failed, and failure is how.
	lastFailure time.Time
	failure     ingress.Failure
	// unbrokenSince is the time of the first failure since the last success; zero if there is none.
	unbrokenSince time.Time
	// streak counts the latest failures with no success between them.
	streak int
	// successes counts those since the last failure.
	successes int
	// repaired is when a total outage has ended. Only a failure among the next few requests lets the
	// earlier ones count again.
	repaired time.Time

	credible alarm
	doubtful alarm // from the failures of any one client
}

// alarm is a verdict that has been reached. Zero: there is none.
type alarm struct {
	since   time.Time
	share   float64 // of the requests that were failing
	failure ingress.Failure
}

func (r *rate) isIdle() bool { return len(r.intervals) == 0 }

func (r *rate) current() *interval {
	if r.isIdle() || time.Since(r.intervals[len(r.intervals)-1].began) >= intervalLength {
		r.intervals = append(r.intervals, interval{began: time.Now()})
	}
	return &r.intervals[len(r.intervals)-1]
}

func (r *rate) addSuccess() {
	r.endTotalOutage()
	if !r.isIdle() {
		r.unbrokenSince = time.Time{}
		r.current().served++
	}
	r.successes++
	if r.successes >= failuresMin && !r.repaired.Before(r.lastFailure) {
		r.intervals = nil
	}
}

func (r *rate) addFailure(v Visit, b blame) {
	beganBeforeRepair := time.Since(r.repaired) < v.Waited
	if beganBeforeRepair || !b.isCertain && !b.isOfCustomer {
		return
	}
	r.lastFailure = time.Now()
	r.failure = v.Failure
	if r.unbrokenSince.IsZero() {
		r.unbrokenSince = r.lastFailure
		r.streak = 0
	}
	r.streak++
	r.successes = 0
	i := r.current()
	i.lastFailure = r.lastFailure
	i.hasSeries = i.hasSeries || r.streak >= failuresMin
	if i.firstFailure.IsZero() {
		i.firstFailure = r.lastFailure
	}
	if b.isCertain {
		i.certain++
		return
	}
	if i.ofCustomers == nil {
		i.ofCustomers = map[netip.Prefix]int{}
	}
	client := v.Subscriber()
	if len(i.ofCustomers) >= clientsTracked && i.ofCustomers[client] == 0 {
		client = otherClients
	}
	i.ofCustomers[client]++
	if b.isOfHabit {
		i.ofHabits++
	}
}

// otherClients stands for the clients beyond clientsTracked. It is no subscriber's prefix.
var otherClients = netip.PrefixFrom(netip.IPv4Unspecified(), 0)

// isTotal says that all requests have failed for long, and that this is no part of an earlier fault.
func (r *rate) isTotal() bool {
	if r.unbrokenSince.IsZero() || r.lastFailure.Sub(r.unbrokenSince) < failingAfter {
		return false
	}
	isEarlier := func(a alarm) bool { return !a.since.IsZero() && a.since.Before(r.unbrokenSince) }
	isRelapse := r.unbrokenSince.Sub(r.repaired) < rateWindow
	return !isRelapse && !isEarlier(r.credible) && !isEarlier(r.doubtful)
}

// endTotalOutage is for a route that has just worked. After a total outage, that proves the repair.
func (r *rate) endTotalOutage() {
	if r.isTotal() {
		intervals := append(r.intervals, interval{began: time.Now()})
		*r = rate{intervals: intervals, lastFailure: r.lastFailure, repaired: time.Now()}
	}
}

// update drops old intervals, and begins or ends the alarms.
func (r *rate) update() {
	if time.Since(r.lastFailure) > failingAfter {
		r.endTotalOutage()
	}
	if time.Since(r.lastFailure) > rateWindow {
		*r = rate{}
		return
	}
	r.intervals = slices.DeleteFunc(r.intervals, func(i interval) bool {
		return time.Since(i.began) > rateWindow+intervalLength
	})
	r.credible = r.judge(r.credible, r.credibleFailures())
	if !r.isTotal() { // that case is a streak's
		r.doubtful = r.judge(r.doubtful, func(i interval) int { return i.certain + i.ofHabits })
	}
}

// credibleFailures returns a function that counts the failures which no single client explains. The client
// with the most failures is left out, or its bad requests would turn the rare errors of others into a high rate.
func (r *rate) credibleFailures() func(interval) int {
	byClient := map[netip.Prefix]int{}
	for _, i := range r.intervals {
		for client, n := range i.ofCustomers {
			byClient[client] += n
		}
	}
	delete(byClient, otherClients)
	var worst netip.Prefix
	most := 0
	for client, n := range byClient {
		if n > most || n == most && client.Compare(worst) < 0 {
			worst = client
			most = n
		}
	}
	return func(i interval) int {
		failures := i.certain
		for client, n := range i.ofCustomers {
			if len(byClient) >= clientsMin && client != worst {
				failures += n
			}
		}
		return failures
	}
}

// sample is an interval with the failures that count for one alarm.
type sample struct {
	first, last    time.Time // of its failures
	served, failed int
}

func (s sample) share() float64 { return float64(s.failed) / float64(s.failed+s.served) }

func (s sample) isBad() bool { return s.failed > 0 && s.share() >= badShare }

// samples returns the newest first.
func (r *rate) samples(failures func(interval) int) (all []sample) {
	for _, i := range slices.Backward(r.intervals) {
		all = append(all, sample{i.firstFailure, i.lastFailure, i.served, failures(i)})
	}
	return all
}

// judge returns an alarm after a look at the failures that count for it. The alarm keeps its first failure,
// since each change is a write to the cluster store.
func (r *rate) judge(a alarm, failures func(interval) int) alarm {
	samples := r.samples(failures)
	newest := slices.IndexFunc(samples, sample.isBad)
	if newest < 0 || !samples[newest].last.After(r.repaired) {
		return alarm{}
	}
	isQuiet := time.Since(samples[newest].last) >= quietMin
	if a.since.IsZero() {
		if share, isHigh := lastingShare(samples, samples[newest].last); isHigh && !isQuiet {
			return alarm{since: time.Now(), share: share, failure: r.failure}
		}
		return alarm{}
	}
	servedSince := 0
	for _, s := range samples[:newest] {
		servedSince += s.served
	}
	hadSeries := slices.ContainsFunc(r.intervals, func(i interval) bool { return i.hasSeries })
	hasTurned := hadSeries && servedSince >= failuresMin
	if isQuiet && (hasTurned || float64(servedSince)*a.share >= failuresMissed) {
		return alarm{}
	}
	return a
}

// lastingShare looks for a time since which the rate of failures has been high. last is the latest failure.
func lastingShare(samples []sample, last time.Time) (share float64, isHigh bool) {
	var sum sample
	bad := 0
	for _, s := range samples {
		sum.served += s.served
		sum.failed += s.failed
		if !s.isBad() {
			continue
		}
		bad++
		isLasting := bad >= badIntervalsMin && last.Sub(s.first) >= failingAfter
		if isLasting && sum.failed >= failuresMin && sum.share() >= alarmShare {
			return sum.share(), true
		}
	}
	return 0, false
}

func (r *rate) verdict() ingress.Failure {
	r.update()
	failure := r.credible.failure
	switch {
	case !r.credible.since.IsZero():
	case !r.doubtful.since.IsZero():
		failure = asDoubtful(r.doubtful.failure)
	default:
		return ingress.Failure{}
	}
	failure.Partial = true
	failure.Unproven = true
	return failure
}
