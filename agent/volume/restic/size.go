package restic

import (
	"context"
	"encoding/json"
	"fmt"
)

// Size returns how many bytes a snapshot takes once it is restored.
func (r *Repository) Size(ctx context.Context, id string) (int64, error) {
	out, err := r.run(ctx, "/", "stats", "--json", "--quiet", "--no-lock", "--mode=restore-size", id)
	if err != nil {
		return 0, err
	}
	var stats struct {
		Bytes int64 `json:"total_size"`
	}
	if err := json.Unmarshal(out, &stats); err != nil {
		return 0, fmt.Errorf("read restic's statistics: %w", err)
	}
	return stats.Bytes, nil
}
