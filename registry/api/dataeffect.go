package api

// DataEffect is one thing that a change of units does to data.
type DataEffect struct {
	Kind    string   `json:"kind"`              // a word such as "backups-end"; later releases may add others
	Volumes []string `json:"volumes"`           // names of volumes, or directories of machines
	Text    string   `json:"text"`              // for people
	Warning bool     `json:"warning,omitempty"` // it may be unintended; its text is among the answer's notes, too
}
