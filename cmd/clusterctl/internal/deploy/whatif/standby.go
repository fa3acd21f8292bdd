package whatif

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

// lagWait is for all primaries together; the answer is of use without their figures.
const lagWait = 2 * time.Second

// NoLag is the lag below which the primary has just found a volume unchanged.
const NoLag = 50 * time.Millisecond

// AddLags asks the primaries of replicated volumes how much the copies that would take over lack.
func AddLags(ctx context.Context, client *api.Client, prospect *api.Prospect) {
	ctx, cancel := context.WithTimeout(ctx, lagWait)
	defer cancel()
	prospect.Lags = map[string]time.Duration{}
	volumes := sync.OnceValue(func() []api.Volume {
		list, _ := client.Volumes(ctx) // the text then promises less
		return list.Volumes
	})
	for _, m := range prospect.Moves {
		for _, volume := range m.Standby {
			if hasConfirmed(volumes(), volume, m) && !slices.Contains(prospect.Confirmed, volume) {
				prospect.Confirmed = append(prospect.Confirmed, volume)
			}
			lag, _ := api.VolumeLagCall.At(volume).Do(ctx, client, api.None{}) // the text then says that it is not known
			for _, to := range m.To {
				if behind, known := lag.Standbys[to]; known {
					prospect.Lags[volume] = behind
				}
			}
		}
	}
}

// hasConfirmed says that a move leads to a standby that has all of a volume's confirmed writes.
func hasConfirmed(all []api.Volume, volume string, m api.Move) bool {
	takesOver := func(s api.Standby) bool { return s.InSync && slices.Contains(m.To, s.Machine) }
	return slices.ContainsFunc(all, func(v api.Volume) bool {
		confirms := v.Replication != nil && v.Replication.Confirms
		return v.Name == volume && confirms && slices.ContainsFunc(v.Replication.Standbys, takesOver)
	})
}

// standby continues a sentence about a move with what its replicated volumes would lose.
func standby(m api.Move, lags map[string]time.Duration, confirmed []string) (text string) {
	for _, volume := range m.Standby {
		switch lag, known := lags[volume]; {
		case slices.Contains(confirmed, volume):
			text += fmt.Sprintf("; volume %s would lose no confirmed write", volume)
		case known && lag < NoLag:
			text += fmt.Sprintf("; volume %s would lose nothing at present", volume)
		case !known:
			text += fmt.Sprintf("; volume %s would lose its last writes, and its lag is not known", volume)
		default:
			text += fmt.Sprintf("; volume %s would lose the writes of the last %.1f s", volume, lag.Seconds())
		}
	}
	return text
}
