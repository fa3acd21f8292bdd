package peers

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/linux/diskspace"
)

// takeSpace answers a [diskspace.Need].
func (x *Exchange) takeSpace(w http.ResponseWriter, r *http.Request) {
	var need diskspace.Need
	body, _ := io.ReadAll(r.Body) // to its end, or the server would not notice that the asker is gone
	if err := json.Unmarshal(body, &need); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	_ = json.NewEncoder(w).Encode(x.reclaimer.Take(r.Context(), need)) // the asker may be gone
}

// Discard removes those of some images that nothing here needs. They are named with their digests.
func (x *Exchange) Discard(ctx context.Context, images []string) error {
	return x.Tool(ctx, nil, nil, append([]string{forDaemon, "remove"}, images...)...)
}

func (x *Exchange) evict(ctx context.Context, refs []string, usedUntil time.Time) ([]string, error) {
	var removed strings.Builder
	args := append([]string{forDaemon, "evict", usedUntil.UTC().Format(time.RFC3339Nano)}, refs...)
	err := x.Tool(ctx, nil, &removed, args...)
	return strings.Fields(removed.String()), err
}
