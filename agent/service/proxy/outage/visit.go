package outage

import (
	"hash/maphash"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
)

// Outcome is how a request has ended.
type Outcome int

// The outcomes.
const (
	Rejected   Outcome = iota // by the caller's fault; it neither begins nor ends an outage
	Served                    // the program has answered with a status below 400
	Unanswered                // the visitor or the proxy has given up
	Failed                    // the program has answered with a server error, or has broken off
)

// OutcomeOf judges the status of a program's answer.
func OutcomeOf(status int) Outcome {
	switch {
	case status < http.StatusBadRequest:
		return Served
	case ingress.IsServerError(status):
		return Failed
	}
	return Rejected
}

// Visit is a request with its outcome. If it has Failed, that counts without a probe in three cases:
//   - Its caller is trusted.
//   - The very same request has worked before: a read once, or a write writesMin times.
//   - Its method and path now fail for clientsMin callers, for each of which they have worked.
//
// So callers that send only bad requests never count, however many they are. One caller that turns
// from writesMin good writes to failing ones makes a Doubtful failure.
type Visit struct {
	Request   *http.Request
	Body      []byte // of the request, if all of it is known
	Client    netip.Addr
	IsTrusted bool // an access rule has admitted the caller by its address or its name
	Outcome   Outcome
	Failure   ingress.Failure // if it has Failed; if it is Unanswered, what it has waited for in vain, or zero
	Waited    time.Duration   // for the header of its response
	// ProbesPage says that the probes of its route ask for a page, at which a sound program may always fail.
	ProbesPage bool
}

const (
	clientsMin = 3
	writesMin  = 3
)

// Subscriber returns the addresses that count as one caller. With IPv6, that is a whole network.
func (v Visit) Subscriber() netip.Prefix {
	const subscriberBits = 48
	return netip.PrefixFrom(v.Client, min(v.Client.BitLen(), subscriberBits)).Masked()
}

// IsWrite says that its method is meant to change data.
func (v Visit) IsWrite() bool {
	switch v.Request.Method {
	case http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete:
		return true
	}
	return false
}

// Fingerprints are hashes of a request.
type Fingerprints struct {
	Target uint64 // of its method, host and path
	Exact  uint64 // of all of it; zero if its body is not known
	caller uint64 // of its subscriber
}

// Habit stands for all of the caller's requests for the target.
func (f Fingerprints) Habit() uint64 { return f.Target + f.caller }

// successesMin is how often a request must work to count as one that can be repeated.
func (v Visit) successesMin() uint64 {
	if v.IsWrite() {
		return writesMin
	}
	return 1
}

// seed is random, so that nobody can make a bad request look like one that has worked.
var seed = maphash.MakeSeed()

// Fingerprints returns the hashes of its request.
func (v Visit) Fingerprints() Fingerprints {
	in := v.Request
	prints := Fingerprints{Target: maphash.Comparable(seed, [3]string{in.Method, in.Host, in.URL.Path})}
	prints.caller = maphash.Comparable(seed, v.Subscriber())
	if in.ContentLength != 0 && v.Body == nil {
		return prints
	}
	prints.Exact = maphash.Comparable(seed, [4]string{in.Method, in.Proto, in.Host, in.RequestURI})
	prints.Exact += maphash.Bytes(seed, v.Body)
	for name, values := range in.Header {
		for _, value := range values {
			prints.Exact += maphash.Comparable(seed, [2]string{name, value})
		}
	}
	return prints
}

// fingerprintSet has a fixed size: a new member may replace an older one. Nil is empty.
type fingerprintSet [512]uint64

func (s *fingerprintSet) add(hash uint64) {
	if hash != 0 && !s.has(hash) {
		slots := s.slotsOf(hash)
		copy(slots[1:], slots)
		slots[0] = hash
	}
}

func (s *fingerprintSet) has(hash uint64) bool {
	return s != nil && hash != 0 && slices.Contains(s.slotsOf(hash), hash)
}

// count notes one more occurrence of a hash, up to a limit. The member hash+n stands for the nth.
func (s *fingerprintSet) count(hash, limit uint64) {
	if hash == 0 {
		return
	}
	n := uint64(1)
	for n < limit && s.has(hash+n) {
		n++
	}
	s.add(hash + n)
}

func (s *fingerprintSet) hasCounted(hash, n uint64) bool { return hash != 0 && s.has(hash+n) }

// slotsOf has several slots, so that two frequent requests don't keep replacing each other.
func (s *fingerprintSet) slotsOf(hash uint64) []uint64 {
	const count = 8
	first := hash % uint64(len(s)/count) * count
	return s[first : first+count]
}

// streak is a run of errors that count without a probe. No probe can show their repair, so the
// streak ends when they stop coming.
type streak struct {
	first, last time.Time
	failure     ingress.Failure // the first one
	clients     []netip.Prefix
	isCredible  bool
	hasRegular  bool // a caller whose writes have often worked
}

func (s *streak) isOver() bool { return time.Since(s.last) > failingAfter }

func (s *streak) add(v Visit, isCredible, isRegular bool) {
	if s.isOver() {
		*s = streak{first: time.Now(), failure: v.Failure}
		s.failure.Unproven = true
	}
	s.last = time.Now()
	client := v.Subscriber()
	if !s.isCredible && !slices.Contains(s.clients, client) {
		s.clients = append(s.clients, client)
	}
	s.isCredible = s.isCredible || isCredible || len(s.clients) >= clientsMin
	s.hasRegular = s.hasRegular || isRegular
}

func (s *streak) verdict() ingress.Failure {
	switch {
	case s.isOver(), s.last.Sub(s.first) < failingAfter:
	case s.isCredible:
		return s.failure
	case s.hasRegular:
		return asDoubtful(s.failure)
	}
	return ingress.Failure{}
}

func asDoubtful(f ingress.Failure) ingress.Failure {
	f.Unproven = true
	f.Doubtful = true
	return f
}
