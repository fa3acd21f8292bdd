package confirm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// The routes of the calls, with the dataset's name and the stretch.
const (
	Pattern      = "POST /datasets/{name}/confirm/{stretch}"
	CheckPattern = "GET /datasets/{name}/confirm/{stretch}"
)

// WaitMax is how long an answer may wait for one confirmation.
const WaitMax = 30 * time.Second

const (
	waitedHeader = "Clusterd-Waited"
	resultHeader = "Clusterd-Confirmed"
	// textMax bounds what is read of an answer.
	textMax = 1024
)

// ErrLost says that the stretch has ended, so that the write may be gone. Asking again won't help.
var ErrLost = errors.New("the volume's primary has changed or rebooted since the request began")

// Call is a question to a dataset's primary.
type Call struct {
	Dataset string
	Stretch uint64
	Waited  time.Duration // for how long the oldest answer that needs the call has been held
	// Check only asks whether a standby could confirm a write now. It confirms nothing, and waits for no round.
	Check bool
}

// Result says where confirmed writes are. It is empty for a check.
type Result string

const (
	Replicated Result = "replicated" // on the primary, and on at least one standby
	Alone      Result = "alone"      // only on the primary
)

// Ask returns without an error once the writes that were made before the call are durable. After
// another error than [ErrLost], the caller may ask again, also at a later primary of the same stretch.
func Ask(ctx context.Context, primary http.RoundTripper, call Call) (Result, error) {
	method := http.MethodPost
	if call.Check {
		method = http.MethodGet
	}
	url := fmt.Sprintf("https://holder/datasets/%s/confirm/%d", call.Dataset, call.Stretch)
	req, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return "", err
	}
	req.Header.Set(waitedHeader, call.Waited.String())
	res, err := primary.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(res.Body, textMax)) // the status says enough
	switch res.StatusCode {
	case http.StatusNoContent:
		return Result(res.Header.Get(resultHeader)), nil
	case http.StatusGone:
		return "", ErrLost
	}
	return "", fmt.Errorf("confirm writes to %s: %s", call.Dataset, strings.TrimSpace(string(text)))
}

// Read returns the call of a request that has matched [Pattern] or [CheckPattern].
func Read(r *http.Request) (Call, error) {
	waited, _ := time.ParseDuration(r.Header.Get(waitedHeader)) // without one, the call has not waited
	stretch, err := strconv.ParseUint(r.PathValue("stretch"), 10, 64)
	return Call{Dataset: r.PathValue("name"), Stretch: stretch, Waited: waited, Check: r.Method != http.MethodPost}, err
}

// Answer writes the result of a call.
func Answer(w http.ResponseWriter, result Result, err error) {
	switch {
	case err == nil:
		w.Header().Set(resultHeader, string(result))
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, ErrLost):
		http.Error(w, err.Error(), http.StatusGone)
	default:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}
