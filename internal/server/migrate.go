package server

// Migrating implements migrate.Replicas.
func (m moveReplicas) Migrating(slot uint16) bool {
	return m.on() && m.s.bus.View().MigratingTo(int(slot)) != nil
}
