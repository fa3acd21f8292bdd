package proxy

import (
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/visits"
	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/evidence"
)

const (
	headerBytesMax  = 64 << 10
	streamsMax      = 250 // of one HTTP/2 connection
	routeWaitingMax = 8000
	waitingMax      = 16000
	// replayBytesMax is how much of a body is kept, so that the request can be sent again.
	replayBytesMax = 64 << 10
	// An HTTP/2 upload that nobody reads holds its window. The connection's is larger, so that other
	// uploads go on (https://go.dev/issue/54330).
	uploadWindow     = 1 << 20
	connectionWindow = 4*uploadWindow - 1 // the most that net/http accepts
	// grpcWindow is how much of a gRPC answer is held for a slow client.
	grpcWindow = 256 << 10
	// repeatsMax bounds the harm of a request that crashes each instance that it reaches.
	repeatsMax = 2
	// pausedMax is how many answers may wait for their clients for longer than stallTimeMax.
	pausedMax = 1024
	// heldMax is how many answers may wait for a confirmation before further requests are refused.
	heldMax = 2048
	// Each route may hold 1/heldShare of that regardless, so that a stuck application stops no other.
	heldShare = 32

	headerTimeMax = 10 * time.Second
	idleTimeMax   = 3 * time.Minute
	stallTimeMax  = time.Minute
	pauseTimeMax  = time.Hour
	waitTimeMax   = 30 * time.Second
	dialTimeMax   = 2 * time.Second
	streamGrace   = 3 * time.Second
	// preambleTimeMax is how long a trusted proxy has for its PROXY header on a TCP route.
	preambleTimeMax = time.Second
	// readAheadTimeMax is how long a held answer of unknown length gets to end before its first confirmation.
	readAheadTimeMax = 20 * time.Millisecond
	// instanceIdleMax is below the keep-alive time of common servers, of which gunicorn has the
	// shortest with 2 s. So it is the proxy that closes an idle connection, which loses no request.
	instanceIdleMax = time.Second
)

// limits has the limits that tests lower.
type limits struct {
	header, idle, stall, wait, dial time.Duration
	preamble                        time.Duration
	instanceIdle, pause             time.Duration
	grace                           time.Duration // for streams to a withdrawn instance
	slow, probe                     time.Duration // after which a request or a probe of a watched version has failed
	starved                         time.Duration // how long a drain may keep new requests waiting
	drain, shed                     time.Duration
	refollow                        time.Duration // the pause before the table is asked for again
	confirm, readAhead              time.Duration
	routeWaiting, waiting, paused   int64
	held                            int64
}

func defaultLimits() limits {
	return limits{
		header: headerTimeMax, idle: idleTimeMax, stall: stallTimeMax, wait: waitTimeMax, dial: dialTimeMax,
		instanceIdle: instanceIdleMax, grace: streamGrace, starved: 10 * time.Second,
		slow: visits.SlowAfter, probe: evidence.ProbeTimeout,
		drain: ingress.DrainMax, shed: ingress.ShedMax, refollow: 250 * time.Millisecond,
		routeWaiting: routeWaitingMax, waiting: waitingMax, pause: pauseTimeMax, paused: pausedMax,
		confirm: confirm.WaitMax, readAhead: readAheadTimeMax, held: heldMax,
		preamble: preambleTimeMax,
	}
}
