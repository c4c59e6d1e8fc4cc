-- Describes tables for the type table. $1 has two spellings of each name, and $2 is a publication.
WITH published AS MATERIALIZED (
	SELECT schemaname, tablename FROM pg_publication_tables WHERE pubname = $2
)
SELECT json_agg(json_build_object(
	'oid', c.oid::int8,
	'schema', n.nspname,
	'name', c.relname,
	'quoted', quote_ident(n.nspname) || '.' || quote_ident(c.relname),
	'kind', c.relkind,
	'role', quote_ident(current_user),
	'owned', pg_has_role(c.relowner, 'USAGE'),
	'readable', has_table_privilege(c.oid, 'SELECT'),
	'hidesRows', row_security_active(c.oid),
	'inherited', c.relkind = 'r' AND EXISTS (SELECT FROM pg_inherits WHERE inhparent = c.oid),
	'deferrable', NOT k.indimmediate,
	'membership', (SELECT coalesce(m.oid, p.oid)::int8 FROM published WHERE schemaname = n.nspname AND tablename = c.relname),
	'filtered', coalesce(to_jsonb(m) ->> 'prqual', to_jsonb(m) ->> 'prattrs') IS NOT NULL,
	'published', json_build_object('xmin', p.xmin::text::int8, 'others', hashtext(concat(p.pubowner, p.pubviaroot, to_jsonb(p) ->> 'pubgencols'))),
	'allActions', p.pubinsert AND p.pubupdate AND p.pubdelete AND p.pubtruncate,
	'columnsVersion', (SELECT hashtext(string_agg(a.xmin::text, ',' ORDER BY attnum)) FROM pg_attribute a WHERE attrelid = c.oid AND attnum > 0),
	'horizon', pg_snapshot_xmin(pg_current_snapshot())::xid::text::int8,
	'columns', (
		SELECT json_agg(json_build_object('name', attname, 'type', atttypid::int8) ORDER BY attnum)
		FROM pg_attribute
		WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated::text IN ('', to_jsonb(p) ->> 'pubgencols')
	),
	'terms', (
		WITH RECURSIVE own AS (
			SELECT attnum, attname, atttypid FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped
		), family(oid) AS (
			SELECT c.oid UNION ALL SELECT inhrelid FROM pg_inherits JOIN family ON inhparent = family.oid
		), types(number, oid) AS (
			SELECT attnum, atttypid FROM own
			UNION
			SELECT number, unnest((
				SELECT ARRAY[typbasetype, typelem] || ARRAY(SELECT atttypid FROM pg_attribute WHERE attrelid = typrelid AND attnum > 0)
					|| ARRAY(SELECT rngsubtype FROM pg_range WHERE t.oid IN (rngtypid, rngmultitypid))
				FROM pg_type t WHERE t.oid = types.oid
			)) FROM types WHERE oid >= 16384 -- lower ones are built in
		)
		SELECT json_agg(term) FROM (
			SELECT json_build_object('column', attnum, 'text', attname, 'filled', attname IN (
				SELECT a.attname FROM pg_attribute a WHERE attrelid = ANY (ARRAY(TABLE family)) AND atthasmissing
			)) FROM own
			UNION ALL
			-- Types that print their values alike count as one.
			SELECT json_build_object('column', attnum, 'ofType', true, 'text', (
				SELECT regexp_replace(replace(proname, 'varchar', 'text'), '^int[248]', 'int') FROM pg_type t JOIN pg_proc f ON f.oid = typoutput WHERE t.oid = atttypid
			)) FROM own
			UNION ALL
			SELECT json_build_object('column', number, 'ofType', true, 'enum', enumtypid::int8, 'label', e.oid::int8, 'text', enumlabel) FROM types JOIN pg_enum e ON enumtypid = types.oid
			UNION ALL
			SELECT json_build_object('column', number, 'ofType', true, 'text', unnest(ARRAY(
				SELECT attnum::text FROM pg_type t JOIN pg_attribute ON attrelid = typrelid WHERE t.oid = types.oid AND attnum > 0 AND NOT attisdropped
			))) FROM types WHERE oid >= 16384
		) terms(term)
	),
	'rulesOutFull', (
		SELECT bool_or(attgenerated = 'v' OR EXISTS (
			SELECT FROM pg_publication other JOIN pg_publication_tables USING (pubname)
			WHERE to_jsonb(other) ->> 'pubgencols' = 'n' AND (other.pubupdate OR other.pubdelete) AND schemaname = n.nspname AND tablename = c.relname
		))
		FROM pg_attribute WHERE attrelid = c.oid AND NOT attisdropped AND attgenerated <> ''
	),
	'key', (
		SELECT json_agg(json_build_object(
			'name', attname,
			'number', attnum,
			'generated', attgenerated <> '',
			'cast', format_type(atttypid, atttypmod) || coalesce(' COLLATE ' || nullif(attcollation, 0)::regcollation::text, ''),
			'operators', (SELECT opcnamespace::regnamespace::text FROM pg_opclass WHERE oid = k.indclass[i])
		) ORDER BY i)
		FROM generate_series(0, k.indnkeyatts - 1) i JOIN pg_attribute ON attrelid = c.oid AND attnum = k.indkey[i]
	),
	'parts', (
		-- Unlike pg_partition_tree, this takes no locks.
		WITH RECURSIVE tree(oid, attached_by, attached_at) AS (
			SELECT c.oid, NULL::xid, NULL::cid
			UNION ALL
			SELECT inhrelid, CASE WHEN earlier THEN attached_by ELSE h.xmin END, CASE WHEN earlier THEN attached_at ELSE h.cmin END
			FROM pg_inherits h JOIN tree ON inhparent = tree.oid, LATERAL (SELECT age(h.xmin) > age(attached_by) AS earlier) link
		)
		SELECT json_agg(json_build_object(
			'oid', oid::int8,
			'quoted', relnamespace::regnamespace::text || '.' || quote_ident(relname),
			'file', relfilenode::int8,
			'attachedBy', attached_by::text::int8,
			'attachedAt', attached_at::text::int8,
			'logged', relpersistence = 'p',
			'full', relreplident = 'f',
			'identified', relreplident = 'f' OR coalesce(i.indimmediate, false),
			'byPrimaryKey', i.indisprimary,
			'toasts', reltoastrelid <> 0,
			'rewritten', relfilenode <> 0 AND relfilenode IS DISTINCT FROM pg_relation_filenode(oid),
			'rows', CASE relkind WHEN 'r' THEN greatest(reltuples, 0)::int8 END
		) ORDER BY oid <> c.oid, oid)
		FROM tree JOIN pg_class USING (oid)
		LEFT JOIN pg_index i ON indrelid = oid AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END
	)
) ORDER BY place)
FROM json_array_elements($1) WITH ORDINALITY wanted(names, place)
LEFT JOIN pg_class c ON c.oid = coalesce(to_regclass(names ->> 0), to_regclass(names ->> 1))
LEFT JOIN pg_namespace n ON n.oid = c.relnamespace
LEFT JOIN pg_index k ON k.indrelid = c.oid AND k.indisprimary
LEFT JOIN pg_publication p ON p.pubname = $2
LEFT JOIN pg_publication_rel m ON m.prpubid = p.oid AND m.prrelid = c.oid
