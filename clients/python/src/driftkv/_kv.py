# Made from kv.proto by clients/python/generate. Do not edit.
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

_POOL = DescriptorPool()
_POOL.AddSerializedFile(
    b'\n\x13driftkv/v1/kv.proto\x12\ndriftkv.v1"~\n\x0cWatchReques'
    b't\x12(\n\x03get\x18\x01 \x01(\x0b2\x16.driftkv.v1.GetRequestR\x03get\x12\x15\n\x06i'
    b's_map\x18\x02 \x01(\x08R\x05isMap\x12\x14\n\x05since\x18\x03 \x01(\x0cR\x05since\x12\x17\n\x07wait'
    b'_ms\x18\x04 \x01(\rR\x06waitMs"\xa3\x01\n\nWatchReply\x12(\n\x03get\x18\x01 \x01(\x0b2\x14.'
    b'driftkv.v1.GetReplyH\x00R\x03get\x12(\n\x03map\x18\x02 \x01(\x0b2\x14.driftk'
    b'v.v1.MapReplyH\x00R\x03map\x12\x1d\n\nis_changed\x18\x03 \x01(\x08R\tisChan'
    b'ged\x12\x1a\n\x08bookmark\x18\x04 \x01(\x0cR\x08bookmarkB\x06\n\x04read"\r\n\x0bRingR'
    b'equest"\xd6\x02\n\tRingReply\x12\x18\n\x07version\x18\x01 \x01(\x04R\x07version\x12\x1d'
    b'\n\ncluster_id\x18\x02 \x01(\x0cR\tclusterId\x12\x1e\n\npartitions\x18\x03 \x01('
    b'\rR\npartitions\x12-\n\x12replication_factor\x18\x04 \x01(\rR\x11repli'
    b'cationFactor\x12*\n\x05nodes\x18\x05 \x03(\x0b2\x14.driftkv.v1.RingNod'
    b'eR\x05nodes\x12\x16\n\x06owners\x18\x06 \x03(\rR\x06owners\x12\x16\n\x06leader\x18\x07 \x01(\t'
    b'R\x06leader\x12\x1f\n\x0banswered_by\x18\x08 \x01(\tR\nansweredBy\x12\x1c\n\nis_'
    b'cut_off\x18\n \x01(\x08R\x08isCutOff\x12&\n\x0flast_write_wins\x18\t \x03(\t'
    b'R\rlastWriteWins"L\n\x08RingNode\x12\x12\n\x04name\x18\x01 \x01(\tR\x04name\x12'
    b'\x12\n\x04zone\x18\x02 \x01(\tR\x04zone\x12\x18\n\x07address\x18\x03 \x01(\tR\x07address"\xcc\x02'
    b'\n\x0bListRequest\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x1f\n\x0ball_buc'
    b'kets\x18\x02 \x01(\x08R\nallBuckets\x12\x1d\n\npage_token\x18\x03 \x01(\x0cR\tpage'
    b'Token\x12\x14\n\x05limit\x18\x04 \x01(\rR\x05limit\x12\x1f\n\x0bwith_values\x18\x05 \x01(\x08'
    b'R\nwithValues\x12\x0c\n\x01r\x18\x06 \x01(\rR\x01r\x12$\n\x0ethis_node_only\x18\x07 \x01'
    b'(\x08R\x0cthisNodeOnly\x12\x16\n\x06prefix\x18\x08 \x01(\x0cR\x06prefix\x12&\n\x0frepl'
    b'y_bytes_max\x18\t \x01(\rR\rreplyBytesMax\x12\x1b\n\twith_maps\x18\n '
    b'\x01(\x08R\x08withMaps\x12\x1d\n\nwith_redis\x18\x0b \x01(\x08R\twithRedis"^\n\t'
    b'ListReply\x12)\n\x04keys\x18\x01 \x03(\x0b2\x15.driftkv.v1.ListedKeyR\x04'
    b'keys\x12&\n\x0fnext_page_token\x18\x02 \x01(\x0cR\rnextPageToken"\x86\x02\n'
    b'\tListedKey\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18\x02 \x01(\x0cR'
    b'\x03key\x12\x16\n\x06values\x18\x03 \x03(\x0cR\x06values\x12"\n\rexpires_at_ms\x18\x04 '
    b'\x03(\x04R\x0bexpiresAtMs\x12\x15\n\x06is_map\x18\x05 \x01(\x08R\x05isMap\x12+\n\x07entri'
    b'es\x18\x06 \x03(\x0b2\x11.driftkv.v1.EntryR\x07entries\x12\x19\n\x08is_redis'
    b'\x18\x07 \x01(\x08R\x07isRedis\x124\n\nredis_type\x18\x08 \x01(\x0e2\x15.driftkv.v1'
    b'.RedisTypeR\tredisType"D\n\x07Options\x12\x0c\n\x01r\x18\x01 \x01(\rR\x01r\x12\x0c'
    b'\n\x01w\x18\x02 \x01(\rR\x01w\x12\x1d\n\ntimeout_ms\x18\x03 \x01(\rR\ttimeoutMs"\xf0\x01\n\n'
    b'GetRequest\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18\x02 \x01(\x0cR'
    b'\x03key\x12(\n\x04mode\x18\x03 \x01(\x0e2\x14.driftkv.v1.ReadModeR\x04mode\x12-'
    b'\n\x07options\x18\x04 \x01(\x0b2\x13.driftkv.v1.OptionsR\x07options\x12&\n'
    b'\x0freply_bytes_max\x18\x05 \x01(\rR\rreplyBytesMax\x12\x1c\n\nmax_age'
    b'_ms\x18\x06 \x01(\rR\x08maxAgeMs\x12\x19\n\x08is_redis\x18\x07 \x01(\x08R\x07isRedis"b'
    b'\n\x07Sibling\x12\x14\n\x05value\x18\x01 \x01(\x0cR\x05value\x12\x1d\n\nrequest_id\x18\x02 '
    b'\x01(\x0cR\trequestId\x12"\n\rexpires_at_ms\x18\x03 \x01(\x04R\x0bexpiresAt'
    b'Ms"\xea\x01\n\x08GetReply\x12/\n\x08siblings\x18\x01 \x03(\x0b2\x13.driftkv.v1.S'
    b'iblingR\x08siblings\x12\x18\n\x07context\x18\x02 \x01(\x0cR\x07context\x120\n\x08ac'
    b'hieved\x18\x03 \x01(\x0b2\x14.driftkv.v1.AchievedR\x08achieved\x12$\n\x02'
    b'by\x18\x04 \x01(\x0b2\x14.driftkv.v1.AnswererR\x02by\x12%\n\x0elayout_ver'
    b'sion\x18\x05 \x01(\x04R\rlayoutVersion\x12\x14\n\x05nodes\x18\x06 \x03(\x06R\x05nodes"'
    b'\x93\x01\n\x08Answerer\x12\x12\n\x04node\x18\x01 \x01(\tR\x04node\x12\x12\n\x04term\x18\x02 \x01(\x04R\x04'
    b'term\x12\x1b\n\tis_leader\x18\x03 \x01(\x08R\x08isLeader\x12\x1b\n\tis_unsafe\x18\x04'
    b' \x01(\x08R\x08isUnsafe\x12\x1a\n\x06age_ms\x18\x05 \x01(\x04H\x00R\x05ageMs\x88\x01\x01B\t\n\x07_a'
    b'ge_ms"\x92\x01\n\x08Achieved\x12\x1c\n\tprimaries\x18\x01 \x01(\rR\tprimaries'
    b'\x12\x1c\n\tfallbacks\x18\x02 \x01(\rR\tfallbacks\x12\x16\n\x06strict\x18\x03 \x01(\x08R\x06'
    b'strict\x12\x1a\n\x08replicas\x18\x04 \x01(\rR\x08replicas\x12\x16\n\x06needed\x18\x05 \x01'
    b'(\rR\x06needed"\xda\x02\n\nPutRequest\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucke'
    b't\x12\x10\n\x03key\x18\x02 \x01(\x0cR\x03key\x12\x14\n\x05value\x18\x03 \x01(\x0cR\x05value\x12\x18\n\x07con'
    b'text\x18\x04 \x01(\x0cR\x07context\x12*\n\x06intent\x18\x05 \x01(\x0e2\x12.driftkv.v1'
    b'.IntentR\x06intent\x12\x1d\n\nrequest_id\x18\x06 \x01(\x0cR\trequestId\x12\x19'
    b'\n\x08is_retry\x18\x07 \x01(\x08R\x07isRetry\x12-\n\x07options\x18\x08 \x01(\x0b2\x13.dri'
    b'ftkv.v1.OptionsR\x07options\x12\x1a\n\x06ttl_ms\x18\t \x01(\x04H\x00R\x05ttlM'
    b's\x88\x01\x01\x12\x1b\n\tis_import\x18\n \x01(\x08R\x08isImport\x12\x19\n\x08wait_for\x18\x0b '
    b'\x03(\tR\x07waitForB\t\n\x07_ttl_ms"\x83\x02\n\rDeleteRequest\x12\x16\n\x06buc'
    b'ket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18\x02 \x01(\x0cR\x03key\x12\x18\n\x07context\x18\x03'
    b' \x01(\x0cR\x07context\x12*\n\x06intent\x18\x04 \x01(\x0e2\x12.driftkv.v1.Inten'
    b'tR\x06intent\x12\x1d\n\nrequest_id\x18\x05 \x01(\x0cR\trequestId\x12\x19\n\x08is_r'
    b'etry\x18\x06 \x01(\x08R\x07isRetry\x12-\n\x07options\x18\x07 \x01(\x0b2\x13.driftkv.v'
    b'1.OptionsR\x07options\x12\x19\n\x08wait_for\x18\x08 \x03(\tR\x07waitFor"\x95\x02'
    b'\n\x08PutReply\x12\x18\n\x07context\x18\x01 \x01(\x0cR\x07context\x12\x1a\n\x08siblings'
    b'\x18\x02 \x01(\rR\x08siblings\x120\n\x08achieved\x18\x03 \x01(\x0b2\x14.driftkv.v1.'
    b'AchievedR\x08achieved\x12\x1f\n\x0bwas_applied\x18\x04 \x01(\x08R\nwasAppl'
    b'ied\x12\x1d\n\nrequest_id\x18\x05 \x01(\x0cR\trequestId\x12$\n\x02by\x18\x06 \x01(\x0b2\x14'
    b'.driftkv.v1.AnswererR\x02by\x12%\n\x0elayout_version\x18\x07 \x01(\x04'
    b'R\rlayoutVersion\x12\x14\n\x05nodes\x18\x08 \x03(\x06R\x05nodes"\xd7\x02\n\rUpdate'
    b'Request\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18\x02 \x01(\x0cR\x03ke'
    b'y\x12,\n\x07changes\x18\x03 \x03(\x0b2\x12.driftkv.v1.ChangeR\x07changes\x12'
    b'\x14\n\x05clear\x18\x04 \x01(\x08R\x05clear\x12\x1d\n\nrequest_id\x18\x05 \x01(\x0cR\treque'
    b'stId\x12\x19\n\x08is_retry\x18\x06 \x01(\x08R\x07isRetry\x12-\n\x07options\x18\x07 \x01(\x0b'
    b'2\x13.driftkv.v1.OptionsR\x07options\x12\x1a\n\x06ttl_ms\x18\x08 \x01(\x04H\x00'
    b'R\x05ttlMs\x88\x01\x01\x12-\n\x05redis\x18\t \x01(\x0b2\x17.driftkv.v1.RedisImpo'
    b'rtR\x05redis\x12\x19\n\x08wait_for\x18\n \x03(\tR\x07waitForB\t\n\x07_ttl_ms"'
    b'\xa9\x01\n\x0bRedisImport\x12)\n\x04type\x18\x01 \x01(\x0e2\x15.driftkv.v1.Redis'
    b'TypeR\x04type\x12+\n\x07entries\x18\x02 \x03(\x0b2\x11.driftkv.v1.EntryR\x07'
    b'entries\x12"\n\rexpires_at_ms\x18\x03 \x01(\x04R\x0bexpiresAtMs\x12\x1e\n\no'
    b'verwrites\x18\x04 \x01(\x08R\noverwrites"\x9a\x01\n\x06Change\x12\x12\n\x04name\x18\x01'
    b' \x01(\x0cR\x04name\x12\x12\n\x03put\x18\x02 \x01(\x0cH\x00R\x03put\x12\x12\n\x03add\x18\x03 \x01(\x12H\x00R\x03a'
    b'dd\x12\x18\n\x06remove\x18\x04 \x01(\x08H\x00R\x06remove\x122\n\x08imported\x18\x05 \x01(\x0b2\x14'
    b'.driftkv.v1.ImportedH\x00R\x08importedB\x06\n\x04what"b\n\x08Impo'
    b'rted\x12\x16\n\x05value\x18\x01 \x01(\x0cH\x00R\x05value\x12\x16\n\x05count\x18\x02 \x01(\x12H\x00R\x05c'
    b'ount\x12\x1e\n\noverwrites\x18\x03 \x01(\x08R\noverwritesB\x06\n\x04what"w\n\x05'
    b'Entry\x12\x12\n\x04name\x18\x01 \x01(\x0cR\x04name\x12\x16\n\x05value\x18\x02 \x01(\x0cH\x00R\x05valu'
    b'e\x12\x16\n\x05count\x18\x03 \x01(\x12H\x00R\x05count\x12"\n\rexpires_at_ms\x18\x04 \x01(\x04'
    b'R\x0bexpiresAtMsB\x06\n\x04what"\xdd\x02\n\x08MapReply\x12+\n\x07entries\x18\x01 '
    b'\x03(\x0b2\x11.driftkv.v1.EntryR\x07entries\x120\n\x08achieved\x18\x02 \x01('
    b'\x0b2\x14.driftkv.v1.AchievedR\x08achieved\x12$\n\x02by\x18\x03 \x01(\x0b2\x14.'
    b'driftkv.v1.AnswererR\x02by\x12\x1f\n\x0bwas_applied\x18\x04 \x01(\x08R\nwa'
    b'sApplied\x12\x1d\n\nrequest_id\x18\x05 \x01(\x0cR\trequestId\x12%\n\x0elayou'
    b't_version\x18\x06 \x01(\x04R\rlayoutVersion\x12\x14\n\x05nodes\x18\x07 \x03(\x06R\x05n'
    b'odes\x124\n\nredis_type\x18\x08 \x01(\x0e2\x15.driftkv.v1.RedisTypeR'
    b'\tredisType\x12\x19\n\x08was_kept\x18\t \x01(\x08R\x07wasKept"\xd8\x02\n\x0eSessio'
    b'nRequest\x12\x0e\n\x02id\x18\x01 \x01(\x04R\x02id\x12*\n\x03get\x18\x02 \x01(\x0b2\x16.driftkv.'
    b'v1.GetRequestH\x00R\x03get\x12*\n\x03put\x18\x03 \x01(\x0b2\x16.driftkv.v1.P'
    b'utRequestH\x00R\x03put\x123\n\x06delete\x18\x04 \x01(\x0b2\x19.driftkv.v1.De'
    b'leteRequestH\x00R\x06delete\x123\n\x06update\x18\x07 \x01(\x0b2\x19.driftkv.'
    b'v1.UpdateRequestH\x00R\x06update\x121\n\x07get_map\x18\x08 \x01(\x0b2\x16.dr'
    b'iftkv.v1.GetRequestH\x00R\x06getMap\x12 \n\x0btraceparent\x18\x05 \x01'
    b'(\tR\x0btraceparent\x12\x14\n\x05token\x18\x06 \x01(\tR\x05tokenB\t\n\x07request'
    b'"\xd0\x01\n\x0cSessionReply\x12\x0e\n\x02id\x18\x01 \x01(\x04R\x02id\x12(\n\x03get\x18\x02 \x01(\x0b2\x14'
    b'.driftkv.v1.GetReplyH\x00R\x03get\x12(\n\x03put\x18\x03 \x01(\x0b2\x14.drift'
    b'kv.v1.PutReplyH\x00R\x03put\x12)\n\x05error\x18\x04 \x01(\x0b2\x11.driftkv.v'
    b'1.ErrorH\x00R\x05error\x12(\n\x03map\x18\x05 \x01(\x0b2\x14.driftkv.v1.MapRe'
    b'plyH\x00R\x03mapB\x07\n\x05reply"\xd7\x01\n\x05Error\x12)\n\x04code\x18\x01 \x01(\x0e2\x15.dr'
    b'iftkv.v1.ErrorCodeR\x04code\x12\x18\n\x07message\x18\x02 \x01(\tR\x07messa'
    b'ge\x12\x16\n\x06needed\x18\x03 \x01(\rR\x06needed\x12\x10\n\x03got\x18\x04 \x01(\rR\x03got\x12#\n\r'
    b'maybe_applied\x18\x05 \x01(\x08R\x0cmaybeApplied\x12\x1c\n\tprimaries\x18\x06'
    b' \x01(\rR\tprimaries\x12\x1c\n\tfallbacks\x18\x07 \x01(\rR\tfallbacks*g\n'
    b'\tRedisType\x12\x1a\n\x16REDIS_TYPE_UNSPECIFIED\x10\x00\x12\x15\n\x11REDIS_'
    b'TYPE_STRING\x10\x01\x12\x13\n\x0fREDIS_TYPE_HASH\x10\x02\x12\x12\n\x0eREDIS_TYPE'
    b'_SET\x10\x03*W\n\x08ReadMode\x12\x16\n\x12READ_MODE_EVENTUAL\x10\x00\x12\x17\n\x13RE'
    b'AD_MODE_MONOTONIC\x10\x01\x12\x1a\n\x16READ_MODE_LINEARIZABLE\x10\x02*'
    b'k\n\x06Intent\x12\x17\n\x13INTENT_WITH_CONTEXT\x10\x00\x12\x16\n\x12INTENT_ADD'
    b'_SIBLING\x10\x01\x12\x16\n\x12INTENT_CREATE_ONLY\x10\x02\x12\x18\n\x14INTENT_OVE'
    b'RWRITE_ALL\x10\x03*\xc6\x04\n\tErrorCode\x12\x1a\n\x16ERROR_CODE_UNSPECI'
    b'FIED\x10\x00\x12!\n\x1dERROR_CODE_QUORUM_NOT_REACHED\x10\x01\x12 \n\x1cERR'
    b'OR_CODE_DEADLINE_EXCEEDED\x10\x02\x12\x19\n\x15ERROR_CODE_OVERLO'
    b'ADED\x10\x03\x12\x1f\n\x1bERROR_CODE_INVALID_ARGUMENT\x10\x04\x12\x18\n\x14ERROR'
    b'_CODE_TOO_LARGE\x10\x05\x12\x1a\n\x16ERROR_CODE_BAD_CONTEXT\x10\x06\x12 \n'
    b'\x1cERROR_CODE_TOO_MANY_SIBLINGS\x10\x07\x12\x1d\n\x19ERROR_CODE_AL'
    b'READY_EXISTS\x10\x08\x12\x18\n\x14ERROR_CODE_NOT_READY\x10\t\x12\x1e\n\x1aERRO'
    b'R_CODE_NOT_RESPONSIBLE\x10\n\x12\x1c\n\x18ERROR_CODE_SHUTTING_'
    b'DOWN\x10\x0b\x12\x18\n\x14ERROR_CODE_DISK_FULL\x10\x0c\x12\x1e\n\x1aERROR_CODE_R'
    b'EPLY_TOO_LARGE\x10\r\x12 \n\x1cERROR_CODE_REQUEST_ID_REUSED'
    b'\x10\x0e\x12\x17\n\x13ERROR_CODE_CONFLICT\x10\x0f\x12\x16\n\x12ERROR_CODE_TOO_OL'
    b'D\x10\x10\x12\x1e\n\x1aERROR_CODE_UNAUTHENTICATED\x10\x11\x12 \n\x1cERROR_COD'
    b'E_PERMISSION_DENIED\x10\x122\x8f\x04\n\x02Kv\x123\n\x03Get\x12\x16.driftkv.v1'
    b'.GetRequest\x1a\x14.driftkv.v1.GetReply\x123\n\x03Put\x12\x16.drift'
    b'kv.v1.PutRequest\x1a\x14.driftkv.v1.PutReply\x129\n\x06Delete'
    b'\x12\x19.driftkv.v1.DeleteRequest\x1a\x14.driftkv.v1.PutRepl'
    b'y\x12C\n\x07Session\x12\x1a.driftkv.v1.SessionRequest\x1a\x18.drift'
    b'kv.v1.SessionReply(\x010\x01\x126\n\x04List\x12\x17.driftkv.v1.List'
    b'Request\x1a\x15.driftkv.v1.ListReply\x129\n\x06Update\x12\x19.drift'
    b'kv.v1.UpdateRequest\x1a\x14.driftkv.v1.MapReply\x126\n\x06Get'
    b'Map\x12\x16.driftkv.v1.GetRequest\x1a\x14.driftkv.v1.MapRepl'
    b'y\x129\n\x07GetRing\x12\x17.driftkv.v1.RingRequest\x1a\x15.driftkv.'
    b'v1.RingReply\x129\n\x05Watch\x12\x18.driftkv.v1.WatchRequest\x1a'
    b'\x16.driftkv.v1.WatchReplyB\x1eZ\x1cdriftkv.io/driftkv/dr'
    b'iftkvv1b\x06proto3'
)
DESCRIPTOR = _POOL.FindFileByName('driftkv/v1/kv.proto')

REDIS_TYPE_UNSPECIFIED = 0
REDIS_TYPE_STRING = 1
REDIS_TYPE_HASH = 2
REDIS_TYPE_SET = 3
READ_MODE_EVENTUAL = 0
READ_MODE_MONOTONIC = 1
READ_MODE_LINEARIZABLE = 2
INTENT_WITH_CONTEXT = 0
INTENT_ADD_SIBLING = 1
INTENT_CREATE_ONLY = 2
INTENT_OVERWRITE_ALL = 3
ERROR_CODE_UNSPECIFIED = 0
ERROR_CODE_QUORUM_NOT_REACHED = 1
ERROR_CODE_DEADLINE_EXCEEDED = 2
ERROR_CODE_OVERLOADED = 3
ERROR_CODE_INVALID_ARGUMENT = 4
ERROR_CODE_TOO_LARGE = 5
ERROR_CODE_BAD_CONTEXT = 6
ERROR_CODE_TOO_MANY_SIBLINGS = 7
ERROR_CODE_ALREADY_EXISTS = 8
ERROR_CODE_NOT_READY = 9
ERROR_CODE_NOT_RESPONSIBLE = 10
ERROR_CODE_SHUTTING_DOWN = 11
ERROR_CODE_DISK_FULL = 12
ERROR_CODE_REPLY_TOO_LARGE = 13
ERROR_CODE_REQUEST_ID_REUSED = 14
ERROR_CODE_CONFLICT = 15
ERROR_CODE_TOO_OLD = 16
ERROR_CODE_UNAUTHENTICATED = 17
ERROR_CODE_PERMISSION_DENIED = 18

WatchRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['WatchRequest'])
WatchReply = GetMessageClass(DESCRIPTOR.message_types_by_name['WatchReply'])
RingRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['RingRequest'])
RingReply = GetMessageClass(DESCRIPTOR.message_types_by_name['RingReply'])
RingNode = GetMessageClass(DESCRIPTOR.message_types_by_name['RingNode'])
ListRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['ListRequest'])
ListReply = GetMessageClass(DESCRIPTOR.message_types_by_name['ListReply'])
ListedKey = GetMessageClass(DESCRIPTOR.message_types_by_name['ListedKey'])
Options = GetMessageClass(DESCRIPTOR.message_types_by_name['Options'])
GetRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['GetRequest'])
Sibling = GetMessageClass(DESCRIPTOR.message_types_by_name['Sibling'])
GetReply = GetMessageClass(DESCRIPTOR.message_types_by_name['GetReply'])
Answerer = GetMessageClass(DESCRIPTOR.message_types_by_name['Answerer'])
Achieved = GetMessageClass(DESCRIPTOR.message_types_by_name['Achieved'])
PutRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['PutRequest'])
DeleteRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['DeleteRequest'])
PutReply = GetMessageClass(DESCRIPTOR.message_types_by_name['PutReply'])
UpdateRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['UpdateRequest'])
RedisImport = GetMessageClass(DESCRIPTOR.message_types_by_name['RedisImport'])
Change = GetMessageClass(DESCRIPTOR.message_types_by_name['Change'])
Imported = GetMessageClass(DESCRIPTOR.message_types_by_name['Imported'])
Entry = GetMessageClass(DESCRIPTOR.message_types_by_name['Entry'])
MapReply = GetMessageClass(DESCRIPTOR.message_types_by_name['MapReply'])
SessionRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['SessionRequest'])
SessionReply = GetMessageClass(DESCRIPTOR.message_types_by_name['SessionReply'])
Error = GetMessageClass(DESCRIPTOR.message_types_by_name['Error'])
