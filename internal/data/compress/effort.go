package compress

// Effort is how much time the encoder spends on a value.
type Effort uint8

// The efforts. Thorough takes a few times as long, so it is only for data that may not fit otherwise.
const (
	Quick Effort = iota
	Thorough
)

// Pressure says which new values are compressed thoroughly.
type Pressure uint32

// The values of Pressure.
const (
	Relaxed    Pressure = iota // none
	OnReceived                 // those of Compressor.Receive
	OnAll                      // also those of commands, which are being replayed
)

// SetPressure sets what Pressure returns.
func (s *Set) SetPressure(p Pressure) { s.pressure.Store(uint32(p)) }

// Pressure returns which new values are compressed thoroughly.
func (s *Set) Pressure() Pressure { return Pressure(s.pressure.Load()) }

// TakeLoose reports whether Receive has compressed a value quickly since the last call. Such a value may have been
// smaller where it came from.
func (s *Set) TakeLoose() bool { return s.loose.Swap(false) }

// effortFrom returns the effort for a value that is compressed thoroughly from some pressure on.
func (s *Set) effortFrom(least Pressure) Effort {
	if s.Pressure() >= least {
		return Thorough
	}
	return Quick
}

// Chains are scratch memory on Go's heap, which lasts until the next Tidy. This many take 3 MB.
const maxChains = 32

// searchFor returns how to search in an active dictionary. The caller holds one of the locks of its owner.
func (s *Set) searchFor(d *dictionary, e Effort) search {
	if e == Quick {
		return search{step: quickStep}
	}

	if d.chain.Load() == nil && d != &s.empty && d.saved.Load() > int64(d.cost()) && s.chains.Load() < maxChains {
		first := d.chain.CompareAndSwap(nil, d.newChain())
		if first {
			s.chains.Add(1)
		}
	}
	return search{step: 1, chain: d.chain.Load()}
}

func (s *Set) dropChain(d *dictionary) {
	old := d.chain.Swap(nil)
	if old != nil {
		s.chains.Add(-1)
	}
}
