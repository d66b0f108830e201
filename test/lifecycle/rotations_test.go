package lifecycle

var (
	passwordArgs = []string{"--user", "node", "on", ">old", "~*", "&*", "+@all", "--masteruser", "node", "--masterauth", "old"}
	secretArgs   = []string{"--cluster-secret", "old"}
)

// everywhere runs a command on all nodes, as a step of the security guide does.
func (d *deployment) everywhere(args ...any) {
	for _, n := range d.nodes {
		n.Must(args...)
	}
}

// rotatePassword replaces the password with which the nodes log in to each other.
func rotatePassword(d *deployment) {
	d.everywhere("ACL", "SETUSER", "node", ">new")
	d.everywhere("CONFIG", "SET", "masterauth", "new")
	d.everywhere("ACL", "SETUSER", "node", "<old")
}

// rotateSecret also checks that the replicas stay connected. Safe writes would be refused otherwise.
func rotateSecret(d *deployment) {
	before := d.home().InfoInt("stats", "sync_partial_ok")
	replaceSecret(d, "old", "new")
	d.traffic.waitProgress(2)
	if d.settle(); d.home().InfoInt("stats", "sync_partial_ok") != before {
		d.t.Error("a replica has connected again")
	}
}

func replaceSecret(d *deployment, from, to string) {
	d.everywhere("CONFIG", "SET", "cluster-secret-also", to)
	d.everywhere("CONFIG", "SET", "cluster-secret", to, "cluster-secret-also", from)
	d.everywhere("CONFIG", "SET", "cluster-secret-also", "")
}
