package siterestore

const (
	// Flag is the hidden flag with which clusterd restore reads a [Request].
	Flag = "for-client"
	// Command answers one request. It takes clusterd's flags for addresses.
	Command = "clusterd restore --" + Flag + " -"
)

// Request has the files and flags that the user has given.
type Request struct {
	Repository         []byte   `json:"repository"` // the text of its secret
	Key                []byte   `json:"key"`
	Passphrase         string   `json:"passphrase,omitempty"` // of the key
	BackupID           string   `json:"backupId,omitempty"`   // empty: the latest
	LeaveStopped       []string `json:"leaveStopped,omitempty"`
	AllowMissingImages bool     `json:"allowMissingImages,omitempty"`
	// Agreed is the backup to restore, as the user has seen it; nil: nothing is changed.
	Agreed *Backup `json:"agreed,omitempty"`
}

// Backup describes a cluster's backup.
type Backup struct {
	ID      string `json:"id"`
	Cluster string `json:"cluster"`
	// StaleSecret is the secret of the cluster's backups, if it differs from the request's repository.
	StaleSecret string `json:"staleSecret,omitempty"`

	// The other fields are empty on a machine that is in a cluster.
	Plan         string `json:"plan,omitempty"`         // lines for people
	HasSurvivors bool   `json:"hasSurvivors,omitempty"` // a machine of the backup still answers
}
