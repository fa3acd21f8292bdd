package registry

// The keys of the [BackupSchedule] and the [BackupResult].
const (
	BackupScheduleKey = "backup/schedule"
	BackupResultKey   = "backup/result"
)
