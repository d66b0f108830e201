package shard

import (
	"errors"

	"github.com/skeindb/skein/internal/search/aggregate"
	"github.com/skeindb/skein/internal/search/document"
	"github.com/skeindb/skein/internal/search/expr"
	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/indexing"
	"github.com/skeindb/skein/internal/search/merge"
)

// stream passes the matches in some slots through the start of the job's aggregation. It takes their values from the
// index if that has them all. Otherwise it reads the documents, and has to keep them only if large transactions keep changing them.
func (r *run) stream(request index.Request, has func(uint16) bool) (aggregate.Partial, error) {
	fields, projection := r.job.Stream.IndexedLoads(), &r.job.Projection
	if fields != nil && r.x.HasFields(fields) {
		projection = new(document.Projection)
	} else {
		fields = nil
	}
	documents := r.x.NewReader(r.c, projection, &r.job.Memory)
	defer documents.Close()
	documents.WillPage()
	stream := r.job.Stream.NewStream(r.job.Limits(request.Deadline))
	const attemptsWithoutKeeping = 2
	for attempt := 0; ; attempt++ {
		keep, changed := attempt >= attemptsWithoutKeeping, false
		err := r.inScope(&request, has, func() error {
			return r.x.Pages(&request, fields, func(p *index.Page) error {
				rows, err := documents.Page(r.c, p, keep)
				if keep && errors.Is(err, indexing.ErrChanged) { // the other pages are read all the same, for the next attempt
					changed, err = true, nil
				}
				if err != nil || changed {
					return err
				} else if r.late() {
					return index.ErrTimeout
				}
				takeValues(rows, p.Values)
				return stream.Add(merge.Inputs(p.Hits, rows))
			})
		})
		if err == nil && !changed {
			return stream.End()
		}
		if stream.Reset(); err != nil && !errors.Is(err, indexing.ErrChanged) {
			return aggregate.Partial{}, err
		} else if r.late() {
			return aggregate.Partial{}, index.ErrTimeout
		}
	}
}

func takeValues(rows []document.Row, indexed []index.SortValue) {
	values, n := make([]expr.Value, len(indexed)), len(indexed)/len(rows)
	for i, v := range indexed {
		if rows[i/n].Values = values[i/n*n:][:n]; v.IsText {
			values[i] = expr.Str(v.Text)
		} else if v.Present {
			values[i] = expr.Num(v.Number)
		}
	}
}
